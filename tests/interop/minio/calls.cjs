// Calls of MinIO's SDK for Node.js. Prints one line of JSON per call, with its name and result.
const { text } = require("node:stream/consumers");
const { Client, CopyDestinationOptions, CopySourceOptions } = require("minio");

const [url, accessKey, secretKey] = process.argv.slice(2);
const { hostname, port } = new URL(url);
const partSize = 5 << 20;
const s3 = new Client({ endPoint: hostname, port: Number(port), useSSL: false, accessKey, secretKey, partSize });
const [Bucket, key] = ["node", "a b/é+(1).txt"];
const rule = { ID: "old", Status: "Enabled", Filter: { Prefix: "tmp/" }, Expiration: { Days: 1 } };

async function names(stream) {
  const entries = [];
  for await (const entry of stream) entries.push([entry.name ?? entry.key ?? entry.prefix, entry.size, entry.etag]);
  return entries;
}

const calls = {
  "missing bucket": () => s3.bucketExists(Bucket),
  makeBucket: () => s3.makeBucket(Bucket, "eu-west-1"),
  "makeBucket again": () => s3.makeBucket(Bucket),
  listBuckets: async () => (await s3.listBuckets()).map((bucket) => bucket.name),
  putObject: () => s3.putObject(Bucket, key, "hello", 5, { "Content-Type": "text/plain", room: "7" }),
  "public-read": () => s3.putObject(Bucket, "acl", "", 0, { "x-amz-acl": "public-read" }),
  parts: () => s3.putObject(Bucket, "large", Buffer.alloc(partSize + 1)),
  statObject: async () => ({ ...(await s3.statObject(Bucket, key)), lastModified: null }),
  "missing object": () => s3.getObject(Bucket, "missing"),
  getPartialObject: async () => text(await s3.getPartialObject(Bucket, key, 1, 3)),
  copyObject: async () => (await s3.copyObject(Bucket, "copy", `/${Bucket}/${key}`)).etag,
  composeObject: async () => {
    const sources = ["large", "copy"].map((name) => new CopySourceOptions({ Bucket, Object: name }));
    await s3.composeObject(new CopyDestinationOptions({ Bucket, Object: "composed" }), sources);
    return (await s3.statObject(Bucket, "composed")).size;
  },
  listObjects: () => names(s3.listObjects(Bucket)),
  listObjectsV2: () => names(s3.listObjectsV2(Bucket, "", true)),
  listObjectsV2WithMetadata: () => names(s3.extensions.listObjectsV2WithMetadata(Bucket, "", true)),
  listIncompleteUploads: async () => {
    await s3.initiateNewMultipartUpload(Bucket, "open", {});
    return names(s3.listIncompleteUploads(Bucket, "open", true));
  },
  removeIncompleteUpload: () => s3.removeIncompleteUpload(Bucket, "open"),
  presignedGetObject: async () => (await fetch(await s3.presignedGetObject(Bucket, key))).text(),
  presignedPutObject: async () =>
    (await fetch(await s3.presignedPutObject(Bucket, "put"), { method: "PUT", body: "x" })).status,
  presignedPostPolicy: async () => {
    const policy = s3.newPostPolicy();
    policy.setBucket(Bucket);
    policy.setKey("form");
    policy.setContentLengthRange(1, 10);
    const { postURL, formData } = await s3.presignedPostPolicy(policy);
    const body = new FormData();
    for (const field of Object.entries({ ...formData, file: new Blob(["x"]) })) body.append(...field);
    return (await fetch(postURL, { method: "POST", body })).status;
  },
  "object tags": () => s3.setObjectTagging(Bucket, key, { a: "b" }).then(() => s3.getObjectTagging(Bucket, key)),
  "bucket tags": () => s3.setBucketTagging(Bucket, { a: "b" }).then(() => s3.getBucketTagging(Bucket)),
  lifecycle: () => s3.setBucketLifecycle(Bucket, { Rule: [rule] }).then(() => s3.getBucketLifecycle(Bucket)),
  setBucketEncryption: () => s3.setBucketEncryption(Bucket),
  getBucketPolicy: () => s3.getBucketPolicy(Bucket),
  getBucketNotification: () => s3.getBucketNotification(Bucket),
  removeAllBucketNotification: () => s3.removeAllBucketNotification(Bucket),
  removeObjects: () => s3.removeObjects(Bucket, [key, "missing"]),
  versioning: () => s3.setBucketVersioning(Bucket, { Status: "Enabled" }).then(() => s3.getBucketVersioning(Bucket)),
  "object lock": async () => {
    await s3.makeBucket("locked", "us-east-1", { ObjectLocking: true });
    await s3.setObjectLockConfig("locked", { mode: "GOVERNANCE", unit: "Days", validity: 1 });
    return s3.getObjectLockConfig("locked");
  },
  removeBucket: () => s3.removeBucket(Bucket),
};

(async () => {
  for (const [name, call] of Object.entries(calls)) {
    console.log(JSON.stringify([name, await call().catch((error) => error.code ?? error.message)]));
  }
  process.exit();
})();
