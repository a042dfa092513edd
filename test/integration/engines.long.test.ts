/**
 * Compares the lmdb and memory engines in one real cluster, under a seeded workload with restarts, compaction and
 * defragmentation. All servers must agree at every revision. The simulator cannot run lmdb, which does its own I/O.
 * SKEIN_SEED and SKEIN_SEEDS select other runs.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { type EmbeddedServer, Skein } from '../../src/index.ts'
import { drawsOf } from '../../src/lab/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { until } from '../support/cluster.testkit.ts'

const FIRST = Number(process.env['SKEIN_SEED'] ?? 1)
const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? 2)
const ENGINES = ['lmdb', 'memory', 'lmdb'] as const
const STEPS = 150
const KEYS = 60
/** These settings cause a checkpoint, segment rotation and log compaction every few writes. */
const TUNING = { keepEntries: 32, checkpointBytes: 16_384, checkpointDelayMs: 50, segmentBytes: 65_536 }

for (let seed = FIRST; seed < FIRST + SEEDS; seed++) {
  test(`lmdb and memory hold the same while servers restart: seed ${seed}`, { timeout: 300_000 }, async () => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-engines-'))
    const cluster = (await freePorts(3)).map((port, i) => ({ name: `S${i + 1}`, address: `127.0.0.1:${port}` }))
    const start = async (place: number): Promise<EmbeddedServer> => {
      const { name, address } = cluster[place] as (typeof cluster)[number]
      const where = { name, cluster, listen: address, dataDirectory: join(directory, name) }
      const how = { engine: ENGINES[place] ?? 'lmdb', clusterKey: new Uint8Array(32).fill(5), tuning: TUNING }
      return Skein.start({ ...where, ...how })
    }
    const servers = await Promise.all(cluster.map(async (_, place) => start(place)))
    const client = Skein.connect({ endpoints: cluster.map(({ address }) => address), timeoutMs: 20_000 })
    const draws = drawsOf(seed, 'engines', 'steps')
    let compacted = 0

    /** Compares all servers' hashes of the uncompacted history. */
    const compare = async (when: string): Promise<void> => {
      const revision = (await client.range({ key: 'k', countOnly: true })).header?.revision ?? 0
      await until(() => servers.every((server) => server.status().revision >= revision))
      const hashes = await Promise.all(
        cluster.map(async ({ address }) => {
          const { hash, compactRevision } = await client.maintenance.hashKv(address, revision)
          return `${hash} since ${compactRevision}`
        }),
      )
      assert.equal(new Set(hashes).size, 1, `${when}, at revision ${revision}: ${hashes.join(', ')}`)
    }

    try {
      for (let step = 0; step < STEPS; step++) {
        const item = step * 8
        const key = `k${draws.integer(item, KEYS)}`
        const u = draws.fraction(item + 1)
        if (u < 0.7) await client.put(key, 'x'.repeat(1 + Math.floor(draws.fraction(item + 2) ** 4 * 30_000)))
        else if (u < 0.9) await client.deleteRange({ key, rangeEnd: `${key}~` })
        else if (u < 0.94) {
          const { header } = await client.put(key, 'last before a compaction')
          const revision = (header?.revision ?? 0) - draws.integer(item + 3, 20)
          if (revision > compacted) await client.compact(revision)
          compacted = Math.max(compacted, revision)
        } else if (u < 0.96) {
          const { address } = cluster[draws.integer(item + 3, 3)] as (typeof cluster)[number]
          await client.maintenance.defragment(address)
        } else if (u < 0.98) {
          const place = draws.integer(item + 3, 3)
          await servers[place]?.stop()
          servers[place] = await start(place)
          await until(() => servers[place]?.status().leader !== undefined)
          await compare(`step ${step}, ${cluster[place]?.name} has restarted`)
        }
      }
      await compare('at the end')
    } finally {
      client.close()
      await Promise.all(servers.map(async (server) => server.stop()))
      rmSync(directory, { recursive: true, force: true })
    }
  })
}
