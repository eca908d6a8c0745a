/** Values of the kinds that the console recognises. */

/** A picture of one pixel. */
export const PNG = Buffer.from(
  "89504e470d0a1a0a0000000d4948445200000001000000010802000000907753de0000" +
    "000c49444154789c63e0ce2e0100016f00eb4c0c58e70000000049454e44ae426082",
  "hex",
);

/** A field of protobuf with a length, which must be below 128. */
function field(number: number, ...parts: (string | Buffer)[]): Buffer {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part)));
  return Buffer.concat([Buffer.from([number * 8 + 2, content.length]), content]);
}

/** A ConfigMap as Kubernetes stores it in protobuf. */
export const configMap = (mode: string): Buffer =>
  Buffer.concat([
    Buffer.from("k8s\0"),
    field(1, field(1, "v1"), field(2, "ConfigMap")),
    field(
      2,
      field(1, field(1, "settings"), field(3, "shop")),
      field(2, field(1, "mode"), field(2, mode)),
    ),
  ]);

/** `{"kind": "Widget"}` as Kubernetes stores it in CBOR. */
export const CBOR = Buffer.concat([
  Buffer.from("d9d9f7a1", "hex"),
  Buffer.from("\x44kind\x46Widget"),
]);
