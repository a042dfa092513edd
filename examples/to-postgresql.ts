/**
 * Runs `skein export postgresql` with settings from the environment: it mirrors the keys under orders/ in SKEIN_SPACE to
 * the table orders at DATABASE_URL, until it is stopped. Arguments such as --once are passed on.
 */
import { runCommand } from './command.ts'
import { endpoints } from './endpoints.ts'

const options = ['--table=orders', `--endpoints=${endpoints.join(',')}`, ...process.argv.slice(2)]
await runCommand(['export', 'postgresql', 'orders/', ...options])
