export const USUAL_NODE = "http://127.0.0.1:8080";

/** Says where a server would be, if the message is that nothing answers at the default address. */
export function withServerHint(message: string): string {
  if (!message.includes(`${USUAL_NODE} did not respond`)) return message;
  return `${message}. \`cask server\` listens at its console port: set CASK_URL=http://127.0.0.1:9001, or use --node`;
}
