// Re-exports the ws package for scripts outside tests/e2e, where tests/run installs it.
export { default as WebSocket } from "ws";
