// A helper for the tests and the drill of `holdfastctl setup`.
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { NEW_KEY } from "./harness.mjs";

/** Returns a certificate for `name` that has expired, followed by its key. The CA is CA.pem and CA.key in `dir`. */
export function expiredPem(dir, ca, name) {
  const openssl = (args, input) => execFileSync("openssl", args, { encoding: "utf8", stdio: "pipe", input });
  const both = openssl([
    "req",
    "-new",
    ...NEW_KEY,
    "-keyout",
    "-",
    "-subj",
    "/CN=expired",
    "-addext",
    `subjectAltName=DNS:${name}`,
    "-addext",
    "extendedKeyUsage=serverAuth,clientAuth",
  ]);
  const cert = openssl(
    [
      "x509",
      "-req",
      "-days",
      "-1",
      "-copy_extensions",
      "copy",
      "-CA",
      join(dir, `${ca}.pem`),
      "-CAkey",
      join(dir, `${ca}.key`),
    ],
    both,
  );
  return cert + /-----BEGIN PRIVATE KEY[^]*?END PRIVATE KEY-----\n/.exec(both)[0];
}
