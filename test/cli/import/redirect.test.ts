/** The redirects are those of "Request redirection and the REST API" in Amazon S3's user guide. */
import { redirectedServer } from "../../../src/cli/import/source/redirect.ts";

const IRELAND = { "x-amz-bucket-region": "eu-west-1" };

test.each([
  ["photos.s3.eu-west-1.amazonaws.com", IRELAND, "https://s3.eu-west-1.amazonaws.com"],
  ["photos.s3.amazonaws.com", IRELAND, "https://s3.eu-west-1.amazonaws.com"],
  ["", IRELAND, "https://s3.eu-west-1.amazonaws.com"],
  ["photos.s3.example.com:9000", {}, "https://s3.example.com:9000"],
  ["", { location: "https://photos.s3.example.com/?list-type=2" }, "https://s3.example.com"],
  ["", { location: "https://photos.example.com/photos?list-type=2" }, "https://photos.example.com"],
  ["", { location: "/login" }, undefined],
  ["", {}, undefined],
])("the endpoint %j with the headers %j leads to %s", (endpoint, headers, expected) => {
  const from = new URL("https://s3.amazonaws.com");
  expect(redirectedServer({ from, bucket: "photos", endpoint, headers })?.origin).toBe(expected);
});
