import { testNextjs } from "../nextjs.mjs";

testNextjs("nextjs-15");
