/**
 * Runs `skein import bullmq` with settings from the environment: it moves the pending jobs of the BullMQ queue QUEUE at
 * REDIS_URL to Skein. Arguments such as --dry-run are passed on.
 */
import { runCommand } from './command.ts'
import { endpoints } from './endpoints.ts'

const { REDIS_URL = 'redis://127.0.0.1:6379', QUEUE = 'mails' } = process.env
const options = [`--url=${REDIS_URL}`, `--endpoints=${endpoints.join(',')}`, ...process.argv.slice(2)]
await runCommand(['import', 'bullmq', ...options, '--', QUEUE])
