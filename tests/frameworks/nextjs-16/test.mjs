import { testNextjs } from "../nextjs.mjs";

testNextjs("nextjs-16");
