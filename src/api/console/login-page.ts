import type { IncomingMessage } from "node:http";
import { loginCookie } from "../access/logins.ts";
import { html } from "../http/html.ts";
import { wantsPage } from "../http/transfer/responses.ts";
import { pathOf, pathTo } from "../schemas/routes.ts";

/** `assets/account.js` makes a browser keep these credentials instead of a key. */
export const LOGGED_OUT = `Basic ${btoa("logged-out:-")}`;

/** A 401 must name a scheme. For this one, browsers show the page instead of their own dialog. */
export const QUIET_CHALLENGE = 'Bearer realm="cask"';

/**
 * Whether a 401 should show the login page. This is false for programs, some of which accept HTML, and for browsers
 * that use basic authentication. The scripts of the console get no page, but must not get the browser's dialog either.
 */
export function usesLoginPage(req: IncomingMessage): boolean {
  const { authorization = LOGGED_OUT, ...headers } = req.headers;
  if (pathOf(req) === pathTo("logout")) return false;
  if (loginCookie(req) !== undefined || headers["x-requested-with"] === "XMLHttpRequest") return true;
  const isNavigation = headers["sec-fetch-mode"] === "navigate" || "upgrade-insecure-requests" in headers;
  return isNavigation && wantsPage(req) && authorization === LOGGED_OUT && req.url !== "/?login";
}

/** Returns a path of this node, so that no link leads through the login to another site. */
export function ownPath(text: string | null | undefined): string {
  return text && /^\/(?![/\\])[!-~]*$/.test(text) ? text : "/";
}

/** A refused form leads back to the page that had it. */
export function pageAfterLogin({ method, url, headers }: IncomingMessage): string {
  if (method === "GET") return ownPath(url);
  const referrer = URL.parse(headers.referer ?? "");
  return ownPath(referrer && referrer.pathname + referrer.search);
}

/** `user` is the name of the access key that the request has, if any. */
export function reasonForLogin({ method }: IncomingMessage, user: string | undefined): string {
  if (user) return `The access key ${user} does not have permission for that. Log in with another one.`;
  return method === "POST"
    ? "You are no longer logged in, so nothing was changed. Log in, and send the form again."
    : "";
}

export function loginPage(next: string, problem = "", name = "") {
  const body = html`<form id="login" action="${pathTo("login")}" method="post">
<h1>Log in</h1>
${problem && html`<p class="notice" data-level="bad" role="alert">${problem}</p>`}
<input type="hidden" name="next" value="${next}">
<label>Access key <input name="name" value="${name}" autocomplete="username" autocapitalize="none" required autofocus></label>
<label>Secret <input type="password" name="secret" autocomplete="current-password" required></label>
<button class="primary">Log in</button>
</form>`;
  return { path: pathTo("login"), title: "Log in", body, hasHeading: true, scripts: ["account.js"] };
}
