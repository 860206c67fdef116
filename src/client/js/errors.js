export const Code = Object.freeze({
  WRONG_LOGIN: 107,
  QUEUE_FULL: 210,
  QUEUE_MEMORY_FULL: 211,
  NO_SUCH_QUEUE: 600,
  TOO_LARGE: 605,
  INVALID: 901,
  CLOSED: 902,
  TIMEOUT: 903,
  CERTIFICATE: 904,
  UNCERTAIN: 905,
  CONNECTION: 906,
});

export class HoldfastError extends Error {
  name = "HoldfastError";

  constructor(code, reason) {
    super(`${reason} (code ${code})`);
    this.code = code;
    this.reason = reason;
  }
}

export const serverError = (reply) => new HoldfastError(reply.code, reply.reason);

export function check(condition, reason) {
  if (!condition) throw new HoldfastError(Code.INVALID, reason);
}
