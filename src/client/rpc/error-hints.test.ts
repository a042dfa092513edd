/** Tests that errors have a specific message and hint. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FAILURES, SkeinError } from '../../platform/base/index.ts'
import { createSimCluster, createSimulation } from '../../lab/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import { PUT_DEFAULTS } from '../../protocol/etcd/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { classifyFailure } from './classify-error.ts'
import { connectClient, type Client } from '../index.ts'

const key = new Uint8Array(1)
const put = { type: 'put', put: { ...PUT_DEFAULTS, key } } as const

const CASES: readonly [what: string, call: (client: Client) => Promise<unknown>, message: RegExp, hint: RegExp][] = [
  ['an empty key', async (client) => client.get(''), /key is not provided/, /at least one byte/],
  [
    'a key that is too long',
    async (client) => client.put('k'.repeat(2_000), ''),
    /2000 bytes .* limit is 1900/,
    /shorter/,
  ],
  [
    'a value that is too large',
    async (client) => client.put('k', new Uint8Array(2_000_000)),
    /request is too large: the request has 20000\d\d bytes, the limit is 1572864/,
    /Split the value/,
  ],
  [
    'a key that a transaction writes twice',
    async (client) => client.txn({ compare: [], success: [put, put], failure: [] }),
    /duplicate key/,
    /Write each key at most once/,
  ],
  [
    'too many operations',
    async (client) => client.txn({ compare: [], success: Array.from({ length: 3_000 }, () => put), failure: [] }),
    /3000 conditions or operations in one list, and at most 2176 are allowed/,
    /Split the transaction/,
  ],
]

test('a rejection says what is wrong and what to do', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1)
  const { world } = simulation.process('client')
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(world, { endpoints })
    for (const [what, call, message, hint] of CASES) {
      const error: unknown = await call(client).catch((thrown: unknown) => thrown)
      assert.ok(error instanceof SkeinError, what)
      assert.match(error.message, message, what)
      assert.match(error.hint, hint, what)
    }
    client.close()
  })
})

test('an oversized read response gets the hint to use scan, from any server', () => {
  const status = { code: GRPC_STATUS.invalidArgument, message: 'etcdserver: request is too large' }
  const ended = { status, outcome: 'answered', message: undefined } as const
  assert.match(classifyFailure('db:1', ended, false).error.hint, /`scan` reads page by page/)
  assert.equal(classifyFailure('db:1', ended, true).error.hint, FAILURES['request-too-large'].hint)
})

test('an error names the server, without the "skein:" prefix', () => {
  const status = { code: GRPC_STATUS.notFound, message: 'skein: there is no space "order"' }
  const ended = { status, outcome: 'answered', message: undefined } as const
  assert.equal(classifyFailure('db:1', ended, false).error.message, 'db:1: there is no space "order"')
})
