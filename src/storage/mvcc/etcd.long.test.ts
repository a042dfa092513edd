/**
 * Differential test: random requests go to real etcd and to the store in lockstep, starting empty. Responses must match
 * field by field, errors in code and text.
 *
 * Excluded: ties in a sort of more than 12 pairs (etcd's sort is unstable), unknown sort targets, and the transactions
 * that `tamed` removes, which make etcd panic.
 *
 * SKEIN_SEEDS is the number of sequences; a failure prints a reproduction line and the shrunk sequence.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import fc from 'fast-check'
import { spaceId, toHex, type Failure } from '../../platform/base/index.ts'
import { etcdService, toPlain, type Method, type Plain } from '../../../test/compatibility/etcd/etcd-proto.ts'
import type { EtcdServer, Refusal } from '../../../test/compatibility/etcd/etcd-server.testkit.ts'
import { etcdVersion, startEtcdServer } from '../../../test/compatibility/etcd/etcd-server.testkit.ts'
import { etcdOperation, LEASES, placed, type Operation } from '../../../test/support/mvcc-operations.testkit.ts'
import { deleteRequest, execute } from '../../../test/support/mvcc-requests.ts'
import { createSortedEngine } from '../../../test/support/sorted-engine.ts'
import {
  COMPACTION_REQUEST,
  DELETE_RANGE_REQUEST,
  LEASE_GRANT_REQUEST,
  LEASE_REVOKE_REQUEST,
  PUT_REQUEST,
  RANGE_REQUEST,
  TXN_REQUEST,
  ETCD_ERRORS,
  withHeader,
} from '../../protocol/etcd/index.ts'
import { openStore } from './index.ts'

const RUNS = Number(process.env['SKEIN_SEEDS'] ?? 250)
const SEED = Number(process.env['SKEIN_SEED'] ?? 1)
const MAX_OPERATIONS = 30

const skip = etcdVersion() === undefined ? 'etcd is not installed' : false

const SERVICES = { KV: etcdService('KV'), Lease: etcdService('Lease') } as const
const METHODS = {
  range: { service: 'KV', name: 'Range', decode: RANGE_REQUEST.decode },
  put: { service: 'KV', name: 'Put', decode: PUT_REQUEST.decode },
  deleteRange: { service: 'KV', name: 'DeleteRange', decode: DELETE_RANGE_REQUEST.decode },
  txn: { service: 'KV', name: 'Txn', decode: TXN_REQUEST.decode },
  compact: { service: 'KV', name: 'Compact', decode: COMPACTION_REQUEST.decode },
  leaseGrant: { service: 'Lease', name: 'LeaseGrant', decode: LEASE_GRANT_REQUEST.decode },
  leaseRevoke: { service: 'Lease', name: 'LeaseRevoke', decode: LEASE_REVOKE_REQUEST.decode },
} as const

/** Outcomes that a test run must cover to be meaningful. */
const EXPECTED: readonly string[] = [
  ...Object.keys(METHODS),
  ...[
    'ErrEmptyKey',
    'ErrKeyNotFound',
    'ErrValueProvided',
    'ErrLeaseProvided',
    'ErrTooManyOps',
    'ErrDuplicateKey',
    'ErrCompacted',
    'ErrFutureRev',
    'ErrLeaseNotFound',
    'ErrLeaseExist',
  ].map((name) => ETCD_ERRORS[name]?.message ?? name),
]

type Outcome = { readonly response: Plain } | { readonly refusal: Refusal }

/** Number of compared responses by kind, and of errors by text. */
const met = new Map<string, number>()

let etcd: EtcdServer
const engine = createSortedEngine()
const store = openStore(engine, spaceId(0))

before(async () => {
  if (skip !== false) return
  etcd = await startEtcdServer()
})

after(async () => {
  if (skip === false) await etcd.close()
})

/** The store's response, with request and response round-tripped through their encodings. */
function ours(asked: Operation): Outcome {
  const method = METHODS[asked.type]
  const { requestSerialize, responseDeserialize } = SERVICES[method.service][method.name] as Method
  const decoded = method.decode(requestSerialize(toPlain(asked.request)))
  assert.ok(decoded.ok)
  const request = { type: asked.type, request: decoded.value } as Operation
  const result = execute(store, (write) => store.apply(write, engine.writer), request)
  if (!result.ok) return { refusal: refusalOf(result.error) }
  const header = { clusterId: 0n, memberId: 0n, revision: result.value.revision, raftTerm: 0 }
  return { response: responseDeserialize(Buffer.from(withHeader(header, result.value.body))) }
}

function refusalOf(failure: Failure): Refusal {
  const error = ETCD_ERRORS[String(failure.details?.['etcd'])]
  assert.ok(error !== undefined, `${failure.code}: ${failure.message}`)
  return { code: error.code, message: error.message }
}

async function theirs(asked: Operation): Promise<Outcome> {
  const answer = await etcd.call(METHODS[asked.type].service, METHODS[asked.type].name, toPlain(asked.request))
  if ('refusal' in answer) return answer
  // Ignore the header fields that identify the responding member.
  const header = { ...(answer.response['header'] as Plain), clusterId: '0', memberId: '0', raftTerm: '0' }
  return { response: { ...answer.response, header } }
}

async function same(asked: Operation): Promise<void> {
  const expected = await theirs(asked)
  assert.deepEqual(ours(asked), expected, JSON.stringify(toPlain(asked.request)))
  const what = 'refusal' in expected ? expected.refusal.message : asked.type
  met.set(what, (met.get(what) ?? 0) + 1)
}

/** Compares leases and their attached keys, ignoring etcd's order. */
async function sameLeases(): Promise<void> {
  const answer = await etcd.call('Lease', 'LeaseLeases', {})
  assert.ok('response' in answer)
  const theirs = (answer.response['leases'] as { readonly ID: string }[]).map(({ ID }) => BigInt(ID))
  const ours: bigint[] = []
  store.leases.visit(undefined, 100, ({ id }) => ours.push(id))
  assert.deepEqual(new Set(ours), new Set(theirs))
  for (const id of ours) {
    const told = await etcd.call('Lease', 'LeaseTimeToLive', { ID: id.toString(), keys: true })
    assert.ok('response' in told)
    const keys: string[] = []
    store.leases.visitKeys(id, undefined, 100, (key) => keys.push(toHex(key)))
    assert.deepEqual(keys, (told.response['keys'] as Buffer[]).map((key) => toHex(key)).sort(), `lease ${id}`)
    assert.equal(Number(told.response['grantedTTL']), store.leases.get(id)?.ttl)
  }
}

/** Runs one sequence of operations, starting without keys or leases. */
async function sequence(operations: readonly Operation[], removeEach: number): Promise<void> {
  for (const id of LEASES) if (store.leases.has(id)) await same({ type: 'leaseRevoke', request: { id } })
  await same({ type: 'deleteRange', request: deleteRequest('\0', '\0') })
  for (const drawn of operations) {
    await same(placed(drawn, { current: store.revision, compacted: Math.max(0, store.compactedRevision) }))
    if (removeEach > 0) store.removeOldVersions(removeEach, engine.writer)
  }
  await sameLeases()
  while (!store.removeOldVersions(100, engine.writer));
}

test('random requests get the same responses as from etcd', { skip }, async (t) => {
  const property = fc.asyncProperty(
    fc.array(etcdOperation, { minLength: 1, maxLength: MAX_OPERATIONS, size: 'max' }),
    fc.integer({ min: 0, max: 5 }),
    sequence,
  )
  const path = process.env['SKEIN_PATH']
  const details = await fc.check(property, { seed: SEED, numRuns: RUNS, ...(path !== undefined && { path }) })
  t.diagnostic(`compared with ${etcd.version}: ${JSON.stringify(Object.fromEntries(met))}`)
  if (!details.failed) {
    if (path === undefined) for (const what of EXPECTED) assert.ok(met.has(what), `never met: ${what}`)
    return
  }
  const line = `SKEIN_SEED=${details.seed} SKEIN_PATH=${details.counterexamplePath} node scripts/test.mjs mvcc/etcd`
  assert.fail(`${String(details.errorInstance)}\nreproduce: ${line}\n${fc.stringify(details.counterexample)}`)
})
