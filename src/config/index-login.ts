/** The options with which PostgreSQL's own clients protect a login, and which the package `pg` silently ignores. */
const IGNORED_OPTIONS = [
  { parameter: "channel_binding", variable: "PGCHANNELBINDING", harmless: ["disable", "prefer"] },
  { parameter: "gssencmode", variable: "PGGSSENCMODE", harmless: ["disable", "prefer"] },
  { parameter: "require_auth", variable: "PGREQUIREAUTH", harmless: [] },
  { parameter: "requirepeer", variable: "PGREQUIREPEER", harmless: [] },
  { parameter: "requiressl", variable: "PGREQUIRESSL", harmless: ["0"] },
  { parameter: "sslcrl", variable: "PGSSLCRL", harmless: [] },
  { parameter: "sslcrldir", variable: "PGSSLCRLDIR", harmless: [] },
];

/** Yields a problem for each protection that the login to the SQL index asks for, and would not get. */
export function* weakenedLogin(env: Readonly<Record<string, string | undefined>>): Iterable<string> {
  const url = URL.parse(env["CASK_INDEX"] ?? "");
  if (!url?.protocol.startsWith("postgres")) return;
  for (const { parameter, variable, harmless } of IGNORED_OPTIONS) {
    const inUrl = url.searchParams.getAll(parameter).at(-1);
    const value = inUrl ?? env[variable];
    if (!value || harmless.includes(value)) continue;
    const option = `${inUrl === undefined ? variable : parameter}=${value}`;
    yield `CASK_INDEX: cask can't enforce ${option}; remove it, and verify the server with sslmode=verify-full`;
  }
}
