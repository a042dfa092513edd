/** An instance that gets its options from the parent, joins a cluster, and reports once it is ready. */
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { Skein } from '../../src/index.ts'

export type NewcomerReport = { readonly cpuMs: number; readonly keys: number }

const POLL_MS = 100

process.once('disconnect', () => process.exit(1))
const [options] = (await once(process, 'message')) as Parameters<typeof Skein.open>
const skein = Skein.open(options)
await skein.start()
while (!(await skein.readiness()).isReady) await pause(POLL_MS)
const { user, system } = process.cpuUsage()
const { count } = await skein.client.range({ prefix: '', countOnly: true, serializable: true }, { timeoutMs: 60_000 })
process.send?.({ cpuMs: (user + system) / 1_000, keys: count } satisfies NewcomerReport)
