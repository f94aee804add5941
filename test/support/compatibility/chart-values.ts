import { type Checkout, captures } from "./checkout.ts";

const TEMPLATE_COMMENT = /\{\{-? ?\/\*.*?\*\/ ?-?\}\}/gs;

/** The values that values.yaml has and a template uses. Reads both as text, so that it needs no Helm. */
export function chartValues(checkout: Checkout): string[] {
  const templates = checkout.readAll("deploy/chart/templates", /\.(yaml|tpl)$/).map(actionsOf);
  const paths = [...keyPaths(checkout.read("deploy/chart/values.yaml"))];
  return paths.filter((path) => templates.some((actions) => uses(actions, path))).map((path) => path.join("."));
}

/** Returns what stands between double braces, one action on each line. */
function actionsOf(template: string): string {
  return captures(template.replaceAll(TEMPLATE_COMMENT, ""), /\{\{(.*?)\}\}/gs).join("\n");
}

/** Expects an indentation of two spaces. */
function* keyPaths(yaml: string): Iterable<string[]> {
  let path: string[] = [];
  for (const [, indentation = "", key = ""] of yaml.matchAll(/^( *)(\w+):/gm)) {
    path = [...path.slice(0, indentation.length / 2), key];
    yield path;
  }
}

function uses(actions: string, path: readonly string[]): boolean {
  const has = (pattern: string) => new RegExp(pattern).test(actions);
  const parent = ["", "Values", ...path.slice(0, -1)].join("\\.");
  const key = path.at(-1);

  // .Values.backup.target
  if (has(`${parent}\\.${key}\\b`)) return true;
  // with .Values.ingress, then .className
  if (has(`with ${parent} `) && has(`[ (]\\.${key}\\b`)) return true;
  // range $field := list "tolerations", then get $.Values $field
  if (has(`range .* list .*"${key}"`) && has(`get \\$?${parent} `)) return true;
  // $service := .Values.service, then $service.type
  const variables = captures(actions, new RegExp(`\\$(\\w+) := ${parent} `, "g"));
  return variables.some((variable) => has(`\\$${variable}\\.${key}\\b`));
}
