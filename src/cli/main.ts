#!/usr/bin/env node
// The entry point of the `skein` executable: runs the command, flushes its output, and exits with its exit code.
import { OUTLIVES_TERMINAL } from '../ops/node/index.ts'
import { runCommandLine } from './dispatch.ts'
import { flushed, ignoreClosedPipes } from './output.ts'

ignoreClosedPipes()
// Under nohup, SIGHUP must not terminate the command.
if (OUTLIVES_TERMINAL) process.on('SIGHUP', () => undefined)
const code = await runCommandLine(process.argv.slice(2))
await flushed()
process.exit(code)
