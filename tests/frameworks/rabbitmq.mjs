// Runs a real RabbitMQ beside the cluster of a framework test, or as the control of tests/ordinary.
import { randomUUID } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { connect } from "../e2e/amqp091/support.mjs";
import { program, until } from "../e2e/lib/harness.mjs";

const PORT = 27200;
const START_MS = 300000;

export const RABBITMQ_URL = `amqp://127.0.0.1:${PORT}`;
export const RABBITMQ_API_URL = `http://127.0.0.1:${PORT + 3}`;
const API_SETTINGS = `management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = ${PORT + 3}\n`;

/** Writes a configuration with the additional lines `settings` into the directory `home`. Returns the environment for
 * the programs `epmd` and `rabbitmq-server`, which `install` has put into the directory `tools`. */
export function configureRabbitMQ(tools, home, settings = "") {
  const env = {
    PATH: `${tools}/lib/rabbitmq/sbin:${tools}/bin:${dirname(program("ctl", "holdfastctl"))}:${process.env.PATH}`,
    HOME: home,
    LANG: "C.UTF-8",
    XDG_CONFIG_HOME: home,
    ERL_FLAGS: "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none", // Busy waiting takes minutes on a loaded machine.
    ERL_EPMD_ADDRESS: "127.0.0.1",
    ERL_EPMD_PORT: PORT + 1,
    RABBITMQ_DIST_PORT: PORT + 2,
    RABBITMQ_NODENAME: "test@localhost",
    RABBITMQ_CONF_ENV_FILE: "/dev/null",
    RABBITMQ_CONFIG_FILE: `${home}/rabbitmq.conf`,
    RABBITMQ_ENABLED_PLUGINS_FILE: `${home}/plugins`,
    RABBITMQ_LOG_BASE: home,
    RABBITMQ_MNESIA_BASE: home,
    RUNNING_UNDER_SYSTEMD: "true", // The start script then replaces itself with the server, which a kill must reach.
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: "-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
  };
  writeFileSync(`${home}/.erlang.cookie`, randomUUID(), { mode: 0o400 });
  writeFileSync(env.RABBITMQ_CONFIG_FILE, `listeners.tcp.1 = 127.0.0.1:${PORT}\n${settings}`);
  return env;
}

export const waitForRabbitMQ = () => until(() => connect(RABBITMQ_URL), START_MS, 500);

/** Starts the RabbitMQ that `install` has put into the fixture's directory, and kills it when the test `t` ends.
 * Returns a function that runs a shell script with the tools of both brokers. `hasApi` enables the management
 * plugin. The function's restart() kills RabbitMQ and starts it again. */
export async function startRabbitMQ(t, fixture, { hasApi = false } = {}) {
  const home = `${fixture.cluster.dir}/rabbitmq`;
  const { access_key: key, ca } = fixture.cluster.info;
  mkdirSync(home);
  const env = {
    ...configureRabbitMQ(`${fixture.directory}/tools`, home, hasApi ? API_SETTINGS : ""),
    HOLDFAST_ADMIN_URL: fixture.node.admin,
    HOLDFAST_ACCESS_KEY: `${key.id}:${key.secret}`,
    HOLDFAST_CA: ca,
  };
  if (hasApi) writeFileSync(env.RABBITMQ_ENABLED_PLUGINS_FILE, "[rabbitmq_management].\n");
  fixture.start(t, ["epmd"], env);
  let server;
  async function restart() {
    await server?.stop("SIGKILL");
    server = fixture.start(t, ["rabbitmq-server"], env);
    await waitForRabbitMQ();
    if (hasApi) await until(() => fetch(RABBITMQ_API_URL), START_MS, 500);
  }
  await restart();
  return Object.assign((script) => fixture.run(["bash", "-ec", script], env).join("\n"), { restart });
}
