// Reads a process's state, memory and CPU usage from /proc.
import { readFileSync, readdirSync, writeFileSync } from "node:fs";

const statusKiB = (pid, name) =>
  Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]);

export const residentKiB = (pid) => statusKiB(pid, "VmRSS");

/** Returns a function that reports the peak growth of the process's resident memory since this call, in KiB. */
export function watchGrowth(pid) {
  writeFileSync(`/proc/${pid}/clear_refs`, "5"); // This resets the peak.
  const before = residentKiB(pid);
  return () => statusKiB(pid, "VmHWM") - before;
}

/** Returns the total CPU time of the process's current threads, in microseconds. */
export function processorUs(pid) {
  return readdirSync(`/proc/${pid}/task`).reduce(
    (us, task) => us + parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, "utf8"), 10) / 1000,
    0,
  );
}

/** Returns true until all threads of the process have ended. Its main thread can be a zombie while another one, which waits
 * for the disk, still holds the locks and ports. */
export function isRunning(pid) {
  try {
    return !/^State:\s+[ZX].*^Threads:\s+[01]$/ms.test(readFileSync(`/proc/${pid}/status`, "utf8"));
  } catch {
    return false;
  }
}
