/**
 * The isolation anomalies that Kleppmann's Hermitage tests databases for, by Adya's names. A rival client commits in the
 * middle of a function's first run, and the outcome must be that of a serial order.
 */
import assert from 'node:assert/strict'
import type { Tx, View } from '../../index.ts'
import { clusterTest, type Scene } from '../../simulated.testkit.ts'

type Rows = Pick<View<number>, 'op' | 'transact'>
type Schedule = {
  /** Starts as `{ a: 1, b: 2 }`. */
  readonly rows: Rows
  /** Runs the rival's transaction to its end the first time, and afterwards only repeats its result. */
  readonly meanwhile: (body: (tx: Tx) => unknown) => Promise<unknown>
  readonly put: (tx: Tx, values: Record<string, number>) => void
  readonly all: (tx: Tx) => Promise<Record<string, number>>
}
type Anomaly = {
  readonly run: (tx: Tx, schedule: Schedule) => Promise<unknown>
  readonly result?: unknown
  readonly after: Record<string, number>
}

const sum = (values: readonly (number | undefined)[]): number => values.reduce<number>((a, b = 0) => a + b, 0)

const ANOMALIES: Record<string, Anomaly> = {
  'G0, dirty write': {
    async run(tx, { meanwhile, put }) {
      put(tx, { a: 3 })
      await meanwhile((rival) => put(rival, { a: 4, b: 4 }))
      put(tx, { b: 3 })
    },
    after: { a: 3, b: 3 },
  },
  'G1a, aborted read': {
    async run(tx, { rows, meanwhile, put }) {
      put(tx, { a: 3 })
      throw new Error(`the rival saw ${String(await meanwhile(async (rival) => rival.get(rows, 'a')))}`)
    },
    result: 'the rival saw 1',
    after: { a: 1, b: 2 },
  },
  'G1b, intermediate read': {
    async run(tx, { rows, meanwhile, put }) {
      put(tx, { a: 3 })
      const seen = await meanwhile(async (rival) => rival.get(rows, 'a'))
      put(tx, { a: 4 })
      return seen
    },
    result: 1,
    after: { a: 4, b: 2 },
  },
  'G1c, circular information flow': {
    async run(tx, { rows, meanwhile, put }) {
      put(tx, { a: 3 })
      const seen = await meanwhile(async (rival) => (put(rival, { b: 4 }), rival.get(rows, 'a')))
      return [seen, await tx.get(rows, 'b')]
    },
    result: [1, 4],
    after: { a: 3, b: 4 },
  },
  'OTV, observed transaction vanishes': {
    async run(tx, { rows, meanwhile, put }) {
      await rows.transact((first) => put(first, { a: 3, b: 3 }))
      const a = await tx.get(rows, 'a')
      await meanwhile((rival) => put(rival, { a: 4, b: 4 }))
      return [a, await tx.get(rows, 'b')]
    },
    result: [3, 3],
    after: { a: 4, b: 4 },
  },
  'PMP, predicate-many-preceders': {
    async run(tx, { rows, meanwhile, put, all }) {
      const before = await tx.range(rows, { from: 'c' })
      await meanwhile((rival) => put(rival, { c: 3 }))
      return [before, await all(tx)]
    },
    result: [[], { a: 1, b: 2 }],
    after: { a: 1, b: 2, c: 3 },
  },
  'P4, lost update': {
    async run(tx, { rows, meanwhile, put }) {
      const increment = async (one: Tx): Promise<void> => put(one, { a: sum([await one.get(rows, 'a'), 1]) })
      await increment(tx)
      await meanwhile(increment)
    },
    after: { a: 3, b: 2 },
  },
  'G-single, read skew': {
    async run(tx, { rows, meanwhile, put }) {
      const a = await tx.get(rows, 'a')
      await meanwhile((rival) => put(rival, { a: 3, b: 0 }))
      return sum([a, await tx.get(rows, 'b')])
    },
    result: 3,
    after: { a: 3, b: 0 },
  },
  'G2-item, write skew': {
    async run(tx, { rows, meanwhile, put }) {
      const clear = async (one: Tx, key: string) =>
        sum(await one.getMany(rows, ['a', 'b'])) === 3 && put(one, { [key]: 0 })
      await clear(tx, 'a')
      await meanwhile(async (rival) => clear(rival, 'b'))
    },
    after: { a: 1, b: 0 },
  },
  'G2-item, on missing keys': {
    async run(tx, { rows, meanwhile, put }) {
      if ((await tx.get(rows, 'd')) === undefined) put(tx, { c: 0 })
      await meanwhile(async (rival) => (await rival.get(rows, 'c')) ?? put(rival, { d: 0 }))
    },
    after: { a: 1, b: 2, d: 0 },
  },
  'G2, phantom insertion': {
    async run(tx, { rows, meanwhile, put }) {
      const book = async (one: Tx, key: string) => (await one.range(rows)).length < 3 && put(one, { [key]: 0 })
      await book(tx, 'c')
      await meanwhile(async (rival) => book(rival, 'd'))
    },
    after: { a: 1, b: 2, d: 0 },
  },
  'G2, phantom deletion': {
    async run(tx, { rows, meanwhile }) {
      const leave = async (one: Tx, key: string) => (await one.range(rows)).length > 1 && one.do(rows.op.delete(key))
      await leave(tx, 'a')
      await meanwhile(async (rival) => leave(rival, 'b'))
    },
    after: { a: 1 },
  },
  'G2, phantom before a limit': {
    async run(tx, { rows, meanwhile, put }) {
      const [last] = await tx.range(rows, { reverse: true, limit: 1 })
      await meanwhile((rival) => put(rival, { c: 7 }))
      put(tx, { a: last?.value ?? 0 })
    },
    after: { a: 7, b: 2, c: 7 },
  },
}

async function checkAll({ clients }: Scene, kind: 'strong' | 'sharded'): Promise<void> {
  if (kind === 'sharded') await clients[0].spaces.createSharded('s')
  for (const [name, { run, result, after }] of Object.entries(ANOMALIES)) {
    const view = { prefix: `${name}/` }
    const [rows, theirs] = clients.map((client): Rows =>
      kind === 'strong' ? client.with<number>(view) : client.space('s', { kind }).with<number>(view),
    ) as [Rows, Rows]
    let rival: Promise<unknown> | undefined
    const schedule: Schedule = {
      rows,
      meanwhile: async (body) => (rival ??= theirs.transact(body)),
      put: (tx, values) => tx.do(...Object.entries(values).map(([key, value]) => rows.op.put(key, value))),
      all: async (tx) => Object.fromEntries((await tx.range(rows)).map(({ key, value }) => [key, value])),
    }
    await rows.transact((tx) => schedule.put(tx, { a: 1, b: 2 }))
    const found = await rows.transact(async (tx) => run(tx, schedule)).catch((error: Error) => error.message)
    assert.deepEqual([name, found, await rows.transact(schedule.all)], [name, result, after])
  }
}

clusterTest('a strong space has no isolation anomaly', async (scene) => checkAll(scene, 'strong'))
clusterTest('a sharded space has no isolation anomaly', async (scene) => checkAll(scene, 'sharded'))
