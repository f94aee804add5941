# Node.js comes from the base image. npm ci installs no second one, because deploy/node is not copied.
FROM node:26-bookworm-slim AS build
WORKDIR /app
COPY package.json package-lock.json .npmrc ./
RUN npm ci
COPY tsconfig.json tsconfig.build.json LICENSE ./
COPY src src
COPY deploy/build.sh deploy/link-node.sh deploy/bundle.mjs deploy/
# docker build --build-arg CASK_COMMIT="$(git rev-parse --short HEAD)" … shows the commit beside the version.
ARG CASK_COMMIT
# COPY keeps the modes of the clone, which a strict umask closes to other users. Only the package needs the types.
RUN npm run build && find dist -name '*.d.ts' -delete && chmod -R a+rX dist

# Without development packages. --include replaces the list in .npmrc, which would win over --omit.
FROM node:26-bookworm-slim AS modules
WORKDIR /app
COPY package.json package-lock.json .npmrc ./
RUN npm ci --omit=dev --include=optional && npm cache clean --force

FROM node:26-bookworm-slim
# Like MinIO, cask trusts the certificate authorities in /etc/ssl/certs.
ENV NODE_ENV=production NODE_USE_SYSTEM_CA=1
# Health checks use curl and wget. Scripts written for MinIO's images expect sh to be bash.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates curl wget && rm -rf /var/lib/apt/lists/* \
  && ln -sf bash /bin/sh
COPY --from=modules /app/node_modules /app/node_modules
COPY --from=build /app/dist /app/dist
COPY package.json LICENSE /app/
COPY deploy/healthcheck.mjs deploy/make-bucket.mjs /app/deploy/
COPY deploy/image /app/deploy/image
# The build context may have Windows line endings, and any modes.
RUN find /app/deploy/image -type f -exec sed -i 's/\r$//' {} + \
  && chmod -R 755 /app/deploy && chmod 644 /app/package.json /app/LICENSE
# Any user may write in a new volume. With the copy of setpriv, only root can become node, also without capabilities.
RUN ln -s /app/deploy/image/bin/* /usr/bin/ && ln -s /app/deploy/image/entrypoint /usr/bin/docker-entrypoint.sh \
  && install -d -o node -g node -m 777 /data \
  && install -d -m 700 /usr/local/libexec/cask && install -o node -m 4555 /usr/bin/setpriv /usr/local/libexec/cask/
# Only root can write in a folder that Docker has just made. The entry point runs all but `cask server` and mc as node.
USER root:node
# The default data folder is relative (data/…), so it is in the volume /data.
WORKDIR /
VOLUME /data
# HTTP, then gossip over TCP and UDP. `cask server` has S3 at 9000, and the console at 9001.
EXPOSE 8080 7946/tcp 7946/udp 9000 9001
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s --retries=3 CMD ["sh", "/app/deploy/image/healthcheck"]
ENTRYPOINT ["/app/deploy/image/entrypoint"]
# No shell or npm in between, so that Node.js gets SIGTERM and finishes active requests.
CMD ["node", "/app/dist/main.js"]
