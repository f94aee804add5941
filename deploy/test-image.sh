#!/bin/sh
# sh deploy/test-image.sh IMAGE: checks the entry point and the health check in real containers, which have no network.
set -eu
image=$1 name=cask-test-$$
export MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=choose-a-password
export MC_HOST_it=http://admin:choose-a-password@localhost:9000

clean() { docker rm -f $name >/dev/null 2>&1 && docker volume rm -f $name >/dev/null; }
trap '[ $? = 0 ] || { echo FAILED; docker logs --tail 20 $name; }; clean' EXIT
check() { echo "$1" && { clean || true; }; }
inside() { docker exec $name "$@"; }
is_healthy() { inside sh /app/deploy/image/healthcheck >/dev/null 2>&1; }
client() { docker run --rm --network container:$name -e MC_HOST_it "$image" "$@"; }
status() { inside curl -s -o /dev/null -w '%{http_code}' "localhost:$1"; }

# Replaces the container, and keeps its volume.
start() {
  docker rm -f $name >/dev/null 2>&1 || true
  docker run -d --name $name --network none --no-healthcheck -v $name:/data "$@" >/dev/null
}

serve() {
  start -e MINIO_ROOT_USER -e MINIO_ROOT_PASSWORD "$@"
  await is_healthy
}

await() {
  for _ in $(seq 60); do
    sleep 1
    if "$@"; then return; fi
  done
  return 1
}

for setting in CASK_FILES_KEEP=0 CASK_DISK_BACKEND_ROOT=/data/node 'MINIO_VOLUMES=/data/a /data/b'; do
  check "MinIO's variables start a server, also again and with $setting"
  for _ in 1 2; do
    serve -e "$setting" "$image"
    [ "$(status 9000)" = 403 ]
  done
done

check 'a volume stays with its plain node'
start -e CASK_DISK_BACKEND_ROOT=/data/a/b "$image"
await is_healthy
# MinIO's credentials would not protect that node, so it starts only with access keys.
start -e MINIO_ROOT_USER -e MINIO_ROOT_PASSWORD -e CASK_DISK_BACKEND_ROOT=/data/a/b "$image"
await sh -c "docker logs $name 2>&1 | grep -q 'does not protect a plain node'"
[ "$(docker wait $name)" != 0 ]
serve -e CASK_DISK_BACKEND_ROOT=/data/a/b -e CASK_ACCESS_KEYS=anonymous::write "$image"
[ "$(status 8080/healthz)" = 200 ]
[ "$(inside stat -c %U /data/a/b/node.json)" = node ]

check 'the health check of a plain node follows its port and TLS, and ignores proxies'
certify='openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=cask -keyout /tmp/key -out /tmp/cert'
start -e CASK_PORT=8443 -e CASK_SSL_CERT=/tmp/cert -e CASK_SSL_KEY=/tmp/key -e https_proxy=http://127.0.0.1:1 \
  "$image" sh -c "$certify && exec node /app/dist/main.js"
await is_healthy
if inside env CASK_PORT=8444 sh /app/deploy/image/healthcheck 2>/dev/null; then exit 1; fi

check 'a file named node.json makes no plain node'
serve --entrypoint sh "$image" -c 'mkdir /data/config; echo {} >/data/config/node.json; exec /usr/bin/docker-entrypoint.sh'
await inside curl -fs localhost:9000/minio/health/live
[ "$(status 9000)" = 403 ]

check 'sh expands braces, and lets docker stop reach the server'
serve --user 1234 --entrypoint sh "$image" -c 'mkdir /data/{one,two} && minio server /data'
inside test -d /data/two
docker stop $name >/dev/null
[ "$(docker wait $name)" = 0 ]

check 'the health check finds an address that a script sets'
serve --entrypoint sh "$image" -c 'MINIO_ADDRESS=:9100 minio server /data'
[ "$(status 9100)" = 403 ]

check 'a container is unhealthy before its server starts, and after it has ended'
start --entrypoint sh "$image" -c 'sleep 600; minio server /data'
if is_healthy; then exit 1; fi
start --entrypoint sh "$image" -c 'minio server --mistake; touch /ended; exec sleep 600'
await inside test -e /ended
if is_healthy; then exit 1; fi

check 'a container without a server is healthy'
serve --entrypoint sh "$image" -c 'echo waiting for the minio server; mc ready server; sleep 600; exit'

check 'the image takes the commands of mc, and still runs system programs'
serve "$image" --certs-dir /certs server /data
client --insecure mb it/server >/dev/null
client cp /app/LICENSE it/server/ >/dev/null
client cat it/server/LICENSE | grep MIT >/dev/null
[ "$(client stat -c %U /data)" = node ]

check 'docker stop ends a waiting mc'
start "$image" ready local
await sh -c "docker logs $name 2>&1 | grep -q ."
docker stop $name >/dev/null
[ "$(docker wait $name)" = 143 ]
echo ok
