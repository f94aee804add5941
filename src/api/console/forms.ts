import { type PutResult, tooFewReplicas } from "../../dht/blobs/put.ts";
import { type Html, html } from "../http/html.ts";
import { pathTo } from "../schemas/routes.ts";
import { INVALID, problemNotice } from "./controls.ts";

export function uploadPage(maxUpload: string): Html {
  return html`
<form action="${pathTo("upload")}" method="post" enctype="multipart/form-data">
<label>File, up to ${maxUpload} <input type="file" name="file" required></label>
<button>Upload</button>
</form>
<p>From a shell: <code>curl -F file=@NAME http://HOST:PORT/</code></p>`;
}

export function uploadedPage(result: PutResult): Html {
  const { key, success, copies, wanted } = result;
  const text = success
    ? `Stored ${copies.length} replicas.`
    : `Only ${copies.length} of ${wanted} replicas were stored. Try again later.`;
  return html`
<p class="notice" data-level="${success ? "good" : "bad"}">${text}</p>
${success ? null : html`<p>${tooFewReplicas(result).message}</p>`}
<p>Blob hash: <a class="mono" href="${pathTo("file", key)}">${key}</a> · <a href="${pathTo("buckets")}?prefix=${key}">show its replicas</a></p>
<p><a href="${pathTo("upload")}">Upload another file</a></p>`;
}

export function joinPage(url = "", problem?: string): Html {
  return html`
<p>This node joins the nodes in <code>CASK_NEIGHBORS</code> automatically. Enter another one here.</p>
<form action="${pathTo("join")}" method="post">
${problemNotice(problem)}
<label>Base URL or gossip address <input name="url" value="${url}" ${problem && INVALID} placeholder="http://host:8080 or host:7946" required></label>
<button>Join</button>
</form>`;
}

export function joinedPage(url: string): Html {
  return html`
<p class="notice" data-level="good">Joined the node at ${url} and all members it knows.</p>
<p><a href="/">Show the cluster</a></p>`;
}

export type FormFields = Readonly<Record<string, unknown>>;

export interface RefusedForm {
  readonly action: string;
  readonly given: FormFields;
  readonly back: string;
}

/** Asks for the secret, and sends a refused form again. */
export function secretPage({ action, given, back }: RefusedForm): Html {
  const { secret, ...fields } = given;
  const hidden = Object.entries(fields).map(([name, value]) => {
    return html`<input type="hidden" name="${name}" value="${String(value)}">`;
  });
  return html`
${secret ? html`<p class="notice" data-level="bad" role="alert">The secret is wrong.</p>` : null}
<form action="${action}" method="post">
${hidden}
<label>Cluster secret, or the secret of an access key for administrators
<input type="password" name="secret" autocomplete="current-password" required autofocus></label>
<button>Continue</button>
</form>
<p>The browser remembers that you entered it until you close the browser, for 12 hours at most.</p>
<p><a href="${back}">Back</a></p>`;
}

export function logoutPage(isDone: boolean, hasLogin: boolean): Html {
  if (hasLogin) return html`<form action="${pathTo("logout")}" method="post"><button>Log out</button></form>`;
  const advice = "The browser may still know your key. Close all its windows to log out.";
  if (!isDone) return html`<p class="notice" data-level="warn">${advice}</p>`;
  return html`<p class="notice" data-level="good">You are logged out.</p>
<p><a href="/">Log in again</a></p>`;
}

/** For the recipient of a share link, who has no use for a way back into the console. */
export function brokenLinkPage(message: string): Html {
  return html`<p class="notice" data-level="bad">${message.charAt(0).toUpperCase()}${message.slice(1)}.</p>`;
}

export function errorPage(code: string, message: string, back: string): Html {
  return html`
<p class="notice" data-level="bad">${message}</p>
<p class="mono">${code}</p>
<p><a href="${back}">Back</a></p>`;
}
