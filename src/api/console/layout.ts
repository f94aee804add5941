import { type Html, html } from "../http/html.ts";
import { pathTo } from "../schemas/routes.ts";

export interface Page {
  readonly path: string;
  readonly title: string;
  /** The scripts to load, by their file names in `assets/`. They load nothing from other sites. */
  readonly scripts?: readonly string[];
  /** True if the body has a heading of its own. */
  readonly hasHeading?: boolean;
  /** Whether the request may see the state of the cluster. */
  readonly mayInspect: boolean;
  readonly isAdministrator: boolean;
  readonly isSingleServer?: boolean;
  /** The name of the access key, unless that is `anonymous`. */
  readonly user?: string | undefined;
  readonly name: string;
  readonly version: string;
  readonly body: Html;
}

export function layout({
  path,
  title,
  scripts = [],
  hasHeading = false,
  mayInspect,
  isAdministrator,
  isSingleServer,
  user,
  name,
  version,
  body,
}: Page): string {
  const pages = [{ href: pathTo("buckets"), text: "Buckets" }];
  if (isAdministrator) pages.push({ href: pathTo("keys"), text: "Access keys" });
  if (mayInspect)
    pages.push(
      { href: "/", text: isSingleServer ? "Status" : "Cluster" },
      { href: pathTo("config"), text: "Node" },
      { href: pathTo("log"), text: "Log" },
    );
  else if (user === undefined) pages.push({ href: pathTo("login"), text: "Log in" });
  const links = pages.map(({ href, text }) =>
    href === path ? html`<a href="${href}" aria-current="page">${text}</a>` : html`<a href="${href}">${text}</a>`,
  );
  const logoutLink = html`<a id="log-out" href="${pathTo("logout")}">Log out</a>`;
  const account = html`<span class="account"><span class="hidden">Logged in as</span> <b>${user}</b> ${logoutLink}</span>`;
  const all = [...new Set(["times.js", "forms.js", ...scripts, ...(user === undefined ? [] : ["account.js"])])];
  const brand = html`<a class="brand" href="${isSingleServer ? pathTo("buckets") : "/"}">cask</a>`;
  const statusLink = mayInspect ? html` · <a href="${pathTo("status")}">status as JSON</a>` : null;
  const page = html`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>${title} · cask</title>
<link rel="icon" href="${pathTo("assets", "icon.svg")}">
<link rel="stylesheet" href="${pathTo("assets", "style.css")}">
${all.map((file) => html`<script type="module" src="${pathTo("assets", file)}"></script>\n`)}</head>
<body>
<header>${brand}<nav aria-label="Pages">${links}</nav><span id="connection" role="status"></span>${user !== undefined && account}</header>
<main>
${hasHeading ? null : html`<h1>${title}</h1>`}
${body}
</main>
<footer>${name} · cask ${version}${statusLink} · <a href="${pathTo("metrics")}">metrics</a></footer>
</body>
</html>
`;
  return page.text;
}
