import { html, withCode } from "../../../src/api/http/html.ts";

test("escapes values, joins lists, and leaves out what is missing", () => {
  const list = ["a", html`<b>`, null, undefined, false, 0];
  expect(html`<p title="${`"<&'`}">${list}</p>`.text).toBe('<p title="&quot;&lt;&amp;&#39;">a<b>0</p>');
  expect(html`${withCode("set `A<B` or `C`")}`.text).toBe("set <code>A&lt;B</code> or <code>C</code>");
});
