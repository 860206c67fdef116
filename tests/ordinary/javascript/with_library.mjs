// Our JavaScript library.
import { connect } from "holdfast-mq";
import { IS_WORKER, PREFETCH, QUEUE, inputLines, jobId, report, runJob } from "./program.mjs";

const client = await connect({ listener: ({ type, error }) => type === "connected" || report(`${type} ${error}`) });
const jobs = await client.declareQueue(QUEUE);
if (IS_WORKER) {
  process.once("SIGTERM", () => client.close());
  await jobs.consume((message) => runJob(message.text(), message.signal), { concurrency: PREFETCH });
} else {
  inputLines().on("line", (body) =>
    jobs.publish(body, { timeoutSecs: Infinity }).then(() => report(`sent ${jobId(body)}`)),
  );
}
report("ready");
