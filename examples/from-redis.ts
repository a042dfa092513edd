/**
 * Runs `skein import redis` with settings from the environment: copies the keys with PREFIX from REDIS_URL to Skein,
 * without overwriting existing keys. Arguments such as --dry-run are passed on.
 */
import { runCommand } from './command.ts'
import { endpoints } from './endpoints.ts'

const { REDIS_URL = 'redis://127.0.0.1:6379', PREFIX = 'settings:' } = process.env
const options = [
  `--url=${REDIS_URL}`,
  `--endpoints=${endpoints.join(',')}`,
  '--keep-existing',
  ...process.argv.slice(2),
]
await runCommand(['import', 'redis', ...options, '--', PREFIX])
