// Helpers for the drills that run with a backlog on disk.
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";

/** A memory budget so low that a few waiting messages are paged out. */
export const RESIDENT_BYTES = 2048;

/** Returns the paths of the backlog's segment files, relative to the data directory. */
export function segmentFiles(data) {
  const dir = join(data, "backlog");
  return existsSync(dir)
    ? readdirSync(dir)
        .filter((name) => name.endsWith(".seg"))
        .map((name) => join("backlog", name))
    : [];
}

/** Returns the number of segment files of each node of a local cluster. */
export const segmentCounts = (cluster) => cluster.nodes.map((node) => segmentFiles(join(node.dir, "data")).length);
