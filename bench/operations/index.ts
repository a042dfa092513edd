/**
 * `npm run bench -- operations [ROW...]` measures operational costs such as restart and failover time, on Skein and, if
 * installed, Debian's etcd, with the same client. Each row has its own servers and time limit. Exits with 1 if a row
 * fails or Skein misses a target.
 */
import { etcdVersion, startEtcd, startSkein } from '../cluster.ts'
import { clocks } from './lease-reads.ts'
import { crossShard } from './cross-shard.ts'
import { embedded } from './embedded.ts'
import { failover } from './failover.ts'
import { idle, idleSpaces, idleThousand } from './idle.ts'
import { compaction, snapshot } from './latency.ts'
import { leases } from './leases.ts'
import { restart } from './restart.ts'
import type { Figure, Row } from './row.ts'
import { runRow } from './run-row.ts'
import { snapshots } from './backup-restore.ts'
import { spares, sparesOfFive } from './lazy-replication.ts'
import { watchers } from './watchers.ts'

const ROWS: readonly Row[] = [
  restart,
  failover,
  clocks,
  spares,
  sparesOfFive,
  idle,
  idleSpaces,
  idleThousand,
  watchers,
  leases,
  snapshot,
  snapshots,
  compaction,
  embedded,
  crossShard,
]
const WIDTH = 60

export async function benchOperations(words: readonly string[], isSmoke: boolean): Promise<void> {
  const unknown = words.filter((word) => ROWS.every(({ name }) => name !== word))
  if (unknown.length > 0)
    throw new Error(`no row ${unknown.join()}; there are ${ROWS.map(({ name }) => name).join(', ')}`)
  const etcd = await etcdVersion().catch(() => undefined)
  console.log(
    `Skein on Node.js ${process.versions.node}; ${etcd ?? 'etcd is not installed'}${isSmoke ? '; smoke test: the figures mean nothing' : ''}`,
  )
  let isWrong = false
  for (const row of ROWS) {
    if (words.length > 0 && !words.includes(row.name)) continue
    console.log(`\n${row.name}: ${row.about}`)
    const ours = await runRow(row, async (count, more) => startSkein(count, undefined, more), isSmoke)
    const theirs = row.hasPeer && etcd !== undefined ? await runRow(row, startEtcd, isSmoke) : undefined
    if (typeof ours === 'string') console.log(`  Skein FAILED: ${ours}`)
    if (typeof theirs === 'string') console.log(`  etcd failed: ${theirs}`)
    isWrong ||= typeof ours === 'string'
    const listed = typeof ours === 'string' ? theirs : ours
    if (listed === undefined || typeof listed === 'string') continue
    console.log(`  ${''.padEnd(WIDTH)}${'Skein'.padStart(12)}${'etcd'.padStart(12)}`)
    for (const { what } of listed) {
      const [mine, peer] = [ours, theirs].map((those) =>
        typeof those === 'string' ? undefined : those?.find((one) => one.what === what),
      )
      const isMissed = mine?.below !== undefined && !(mine.value < mine.below)
      isWrong ||= isMissed && !isSmoke
      const asked = mine?.below === undefined ? '' : `  asked: below ${mine.below}, ${isMissed ? 'MISSED' : 'met'}`
      console.log(`  ${what.padEnd(WIDTH)}${shown(mine)}${shown(peer)}${asked}`)
    }
  }
  process.exitCode = isWrong ? 1 : 0
}

function shown(figure: Figure | undefined): string {
  return (figure === undefined ? '' : figure.value.toFixed(figure.digits ?? 0)).padStart(12)
}
