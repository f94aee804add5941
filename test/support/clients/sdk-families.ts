import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { sendSigned } from "../s3/signed-request.ts";
import { assertSame, type CheckedClient, type ClientRun, command, mustEqual, mustMatch } from "./client-run.ts";

/** What each client of this file does, through different nodes. */
const DONE = "write, upload in parts, list, read ranges, copy, delete";

/** Python programs begin with it. `contents` has the files by their names. */
const PYTHON = `
import pathlib, sys
*urls, folder = sys.argv[1:]
contents = {str(path.relative_to(folder)): path.read_bytes() for path in pathlib.Path(folder).rglob("*") if path.is_file()}
large = contents["large"]
`;

const PYARROW = `${PYTHON}
import pyarrow, pyarrow.fs as fs, pyarrow.parquet as parquet
a, b, c = (fs.S3FileSystem(endpoint_override=url, region="us-east-1", allow_bucket_creation=True, allow_bucket_deletion=True) for url in urls)
a.create_dir("arrow")
for name, content in contents.items():
    with a.open_output_stream("arrow/" + name) as out:
        for at in range(0, len(content), 1 << 20): out.write(content[at:at + (1 << 20)])
listed = {each.path: each.size for each in b.get_file_info(fs.FileSelector("arrow", recursive=True)) if each.is_file}
assert listed == {"arrow/" + name: len(content) for name, content in contents.items()}, listed
for name, content in contents.items():
    b.copy_file("arrow/" + name, "arrow/copy")
    assert c.open_input_stream("arrow/copy").readall() == content, name
assert c.open_input_file("arrow/large").read_at(3_000_000, 9_000_000) == large[9_000_000:12_000_000]
table = pyarrow.table({"n": range(100_000), "text": [str(n) for n in range(100_000)]})
parquet.write_table(table, "arrow/table.parquet", filesystem=a)
assert parquet.read_table("arrow/table.parquet", filesystem=b, columns=["n"]) == table.select(["n"])
b.delete_file("arrow/large")
assert c.get_file_info("arrow/large").type == fs.FileType.NotFound
c.delete_dir("arrow")
assert a.get_file_info("arrow").type == fs.FileType.NotFound
`;

const OBSTORE = `${PYTHON}
import boto3, obstore
from obstore.store import S3Store
admin = boto3.client("s3", endpoint_url=urls[0])  # obstore makes no buckets
admin.create_bucket(Bucket="rust")
a, b, c = (S3Store("rust", endpoint=url, client_options={"allow_http": True}) for url in urls)
for name, content in contents.items(): obstore.put(a, name, content, chunk_size=5 << 20)
assert "-" in obstore.head(b, "large")["e_tag"]
listed = {each["path"]: each["size"] for each in obstore.list(b).collect()}
assert listed == {name: len(content) for name, content in contents.items()}, listed
for name, content in contents.items():
    obstore.copy(b, name, "copy")
    assert bytes(obstore.get(c, "copy").bytes()) == content, name
ranges = obstore.get_ranges(c, "large", starts=[1, 9_000_000], ends=[9, 12_000_000])
assert [bytes(each) for each in ranges] == [large[1:9], large[9_000_000:12_000_000]]
try:
    obstore.put(c, "small", b"other", mode="create")
    sys.exit("a file was created twice")
except obstore.exceptions.AlreadyExistsError:
    pass
obstore.delete(a, [*contents, "copy"])
assert obstore.list(c).collect() == []
admin.delete_bucket(Bucket="rust")
`;

const RUBY = `
Encoding.default_external = Encoding::UTF_8
*urls, folder = ARGV
contents = Dir.glob("**/*", base: folder).select { |name| File.file?("#{folder}/#{name}") }.sort.to_h { |name| [name, File.binread("#{folder}/#{name}")] }
def same(what, one, other) = one == other || abort("#{what} differs")
`;

const RUBY_SDK = `${RUBY}
require "aws-sdk-s3"
a, b, c = urls.map { |url| Aws::S3::Resource.new(endpoint: url, force_path_style: true).bucket("ruby") }
a.create
contents.each_key { |name| a.object(name).upload_file("#{folder}/#{name}", multipart_threshold: 8 << 20) }
same "the number of parts", b.object("large").etag.include?("-"), true
same "the list", b.objects.map(&:key), contents.keys
contents.each do |name, content|
  b.object("copy").copy_from(b.object(name), multipart_copy: name == "large")
  same name, c.object("copy").get.body.read.b, content
end
same "a range", c.object("large").get(range: "bytes=9000000-11999999").body.read.b, contents["large"][9_000_000, 3_000_000]
a.delete!
same "the bucket", c.exists?, false
`;

const FOG = `${RUBY}
require "fog/aws"
keys = { aws_access_key_id: ENV["AWS_ACCESS_KEY_ID"], aws_secret_access_key: ENV["AWS_SECRET_ACCESS_KEY"] }
a, b, c = urls.map { |url| Fog::Storage.new(provider: "AWS", endpoint: url, path_style: true, **keys) }
bucket = a.directories.create(key: "fog")
contents.each_key { |name| bucket.files.create(key: name, body: File.open("#{folder}/#{name}"), multipart_chunk_size: 5 << 20) }
same "the list", b.directories.get("fog").files.map(&:key), contents.keys
contents.each do |name, content|
  b.directories.new(key: "fog").files.head(name).copy("fog", "copy")
  same name, c.directories.get("fog").files.get("copy").body.b, content
end
same "a range", c.get_object("fog", "large", "Range" => "bytes=9000000-11999999").body.b, contents["large"][9_000_000, 3_000_000]
a.directories.get("fog").files.each(&:destroy)
c.delete_bucket("fog")
`;

function python(name: string, modules: string, program: string): CheckedClient {
  const check = async (run: ClientRun) =>
    command(run, ["python3", "-c", program, ...run.s3, run.files]).then(() => DONE);
  return { name, command: "python3", library: ["python3", "-c", `import ${modules}`], check };
}

function ruby(name: string, library: string, program: string): CheckedClient {
  const options = { env: { LC_ALL: "C.UTF-8" } };
  const check = async (run: ClientRun) =>
    command(run, ["ruby", "-e", program, ...run.s3, run.files], options).then(() => DONE);
  return { name, command: "ruby", library: ["ruby", "-e", `require "${library}"`], check };
}

/** Clients on other SDKs than those of `s3-tools.ts`. Each SDK has its own habits in requests. */
export const OTHER_SDKS: readonly CheckedClient[] = [
  python("pyarrow", "pyarrow.fs", PYARROW), // Amazon's SDK for C++
  python("obstore", "boto3, obstore", OBSTORE), // object_store for Rust
  ruby("aws-sdk-ruby", "aws-sdk-s3", RUBY_SDK),
  ruby("fog-aws", "fog/aws", FOG),
  { name: "mc", command: "mc", library: ["mc", "alias", "--help"], check: checkMc }, // not Midnight Commander
  { name: "samtools", command: "samtools", check: checkSamtools },
];

async function checkMc(run: ClientRun): Promise<string> {
  const { s3, key, secret, files, folder } = run;
  const env = Object.fromEntries(s3.map((url, i) => [`MC_HOST_node${i}`, url.replace("//", `//${key}:${secret}@`)]));
  const mc = (...args: string[]) => command(run, ["mc", "--quiet", "--no-color", ...args], { env });
  await mc("mb", "node0/minio");
  await mc("mirror", "--preserve", files, "node0/minio/files");
  await mc("mirror", "--preserve", "node1/minio/files", "node1/minio/copy");
  await mc("mirror", "--preserve", "node2/minio/copy", join(folder, "back"));
  await assertSame(files, join(folder, "back"));
  mustMatch(await mc("stat", "node1/minio/files/large"), /ETag +: \w+-\d/);
  await command(run, ["sh", "-c", "mc cat --offset 9000000 node2/minio/files/large > range"], { env });
  const rest = (await readFile(join(files, "large"))).subarray(9_000_000);
  mustEqual(rest.equals(await readFile(join(folder, "range"))), true);
  await mc("ilm", "rule", "add", "--expire-days", "30", "node0/minio");
  mustMatch(await mc("ilm", "rule", "export", "node1/minio"), /"Days": ?30/);
  mustMatch(await mc("ready", "node2"), /is ready/);
  await mc("rb", "--force", "node2/minio");
  return `${DONE}, mirror --preserve, ilm, ready`;
}

/** It has its own S3 client, which searches responses for the text `ETag:`. */
async function checkSamtools(run: ClientRun): Promise<string> {
  const { s3, key, secret, folder } = run;
  const samtools = (url: string, ...args: string[]) =>
    command(run, ["samtools", ...args], { env: { HTS_S3_HOST: new URL(url).host, HTS_S3_ADDRESS_STYLE: "path" } });
  const read = "read\t0\tone\t1\t9\t4M\t*\t0\t0\tACGT\t*\n";
  await writeFile(join(folder, "reads.sam"), `@SQ\tSN:one\tLN:50\n${read}`);
  await sendSigned(s3[0], { method: "PUT", path: "/genomes" }, { name: key, secret });
  await samtools(s3[1], "sort", "-o", "s3+http://genomes/sorted.bam", "reads.sam");
  mustEqual(await samtools(s3[2], "view", "s3+http://genomes/sorted.bam"), read);
  return "multipart upload, read";
}
