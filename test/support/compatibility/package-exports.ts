import { posix } from "node:path";
import { type Checkout, captures } from "./checkout.ts";

const CLASS_OR_INTERFACE = /^export (?:declare class|interface) (\w+).*?^\}/gms;
const PUBLIC_MEMBER = /^ {4}(?:static |readonly |get )*(\w+)[?:(<]/gm;

/** The entry points of the package, their values and types, and the public members of those that they declare. */
export async function* packageExports(checkout: Checkout): AsyncIterable<string> {
  const manifest = JSON.parse(checkout.read("package.json"));
  for (const name of Object.keys(manifest.bin)) yield `bin: ${name}`;
  for (const [subpath, target] of Object.entries<string | Record<string, string>>(manifest.exports)) {
    const specifier = posix.join(manifest.name, subpath);
    const files = typeof target === "string" ? { default: target } : target;
    for (const [condition, file] of Object.entries(files)) {
      const entryPoint = condition === "default" ? specifier : `${specifier} (${condition})`;
      yield entryPoint;
      if (!file.endsWith(".js")) continue;
      const values = Object.keys(await checkout.import(file));
      const types = declaredNames(checkout.read(file.replace(/\.js$/, ".d.ts")));
      for (const name of [...values, ...types]) yield `${entryPoint}: ${name}`;
    }
  }
}

function* declaredNames(declarations: string): Iterable<string> {
  const declared = captures(declarations, /^export (?:type|interface) (\w+)/gm);
  const reexported = captures(declarations, /^export type \{(.*?)\}/gm).flatMap((list) => captures(list, /(\w+)/g));
  for (const name of [...declared, ...reexported]) yield `type ${name}`;
  for (const [body, name] of declarations.matchAll(CLASS_OR_INTERFACE)) {
    for (const member of captures(body, PUBLIC_MEMBER)) yield `${name}.${member}`;
  }
}
