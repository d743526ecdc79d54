// Uses each function of the npm package `webdav`. Arguments: address, username, password.
import assert from "node:assert/strict";
import process from "node:process";
import { text } from "node:stream/consumers";

import { createClient } from "webdav";

const [url, username, password] = process.argv.slice(2);
const client = createClient(url, { username, password });
const file = "/a/b & c/100% é#.txt";
const read = (path) => client.getFileContents(path, { format: "text" });

await client.createDirectory("/a/b & c", { recursive: true });
assert.equal(await client.putFileContents(file, "0123456789", { overwrite: false }), true);
assert.equal(await client.putFileContents(file, "other", { overwrite: false }), false);
assert.equal(await client.exists("/missing"), false);
const [listed] = await client.getDirectoryContents("/a/b & c");
assert.deepEqual([listed.filename, listed.size, listed.mime], [file, 10, "text/plain"]);
assert.equal(await text(client.createReadStream(file, { range: { start: 0 } })), "0123456789");
assert.equal(await text(client.createReadStream(file, { range: { start: 2, end: 3 } })), "23");
const { etag } = await client.stat(file);
assert.equal(await client.putFileContents(file, "new", { headers: { "If-Match": etag } }), true);

const { token } = await client.lock(file);
await assert.rejects(client.putFileContents(file, "other"), { status: 423 });
assert.equal((await client.lock(file, { refreshToken: token })).token, token);
await client.putFileContents(file, "locked", { headers: { If: `(<${token}>)` } });
await client.unlock(file, token);

await client.copyFile("/a", "/copy");
await client.moveFile(file.replace("/a", "/copy"), "/moved");
assert.equal(await read("/moved"), "locked");
await new Promise((resolve, reject) => {
  client.createWriteStream("/streamed", {}, resolve).on("error", reject).end("x".repeat(100000));
});
assert.equal((await read("/streamed")).length, 100000);
await client.deleteFile("/a");
const names = (await client.getDirectoryContents("/")).map((each) => each.basename);
assert.deepEqual(names, ["copy", "moved", "streamed"]);
await client.createDirectory("/copy/deep");
await client.putFileContents("/copy/deep/file", "");
const deep = await client.getDirectoryContents("/", { deep: true });
assert.ok(deep.some((each) => each.filename === "/copy/deep/file"));
process.stdout.write(JSON.stringify(await client.getQuota()));
