// What a process has used of the machine, as /proc tells it.
import { readFileSync, readdirSync, writeFileSync } from "node:fs";

const statusKiB = (pid, name) => Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]);

export const residentKiB = (pid) => statusKiB(pid, "VmRSS");

/** Gives a function that tells by how many KiB the process has grown from now on, at its peak. */
export function watchGrowth(pid) {
  writeFileSync(`/proc/${pid}/clear_refs`, "5"); // the peak begins anew
  const before = residentKiB(pid);
  return () => statusKiB(pid, "VmHWM") - before;
}

/** Microseconds on a processor, of all threads that are there. */
export function processorUs(pid) {
  return readdirSync(`/proc/${pid}/task`).reduce((us, task) => us + parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, "utf8"), 10) / 1000, 0);
}
