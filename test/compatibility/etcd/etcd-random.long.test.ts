/**
 * Sends random sequences of calls to a server of Skein and to Debian's etcd. Every field, event and error must be
 * equal, except for the differences that etcd-differences.ts lists.
 *
 * SKEIN_SEEDS is the number of sequences. A failure prints the shortest sequence, and the line that repeats it.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import fc from 'fast-check'
import { DIFFERENCES } from './etcd-differences.ts'
import { Pair } from './etcd-pair.testkit.ts'
import { etcdVersion } from './etcd-server.testkit.ts'
import { compare } from './etcd-sequence.testkit.ts'
import { RARE, sequences, type Sequence } from './etcd-steps.testkit.ts'

const RUNS = Number(process.env['SKEIN_SEEDS'] ?? 30)
const SEED = Number(process.env['SKEIN_SEED'] ?? 1)
const PATH = process.env['SKEIN_PATH']
const MAX_STEPS = 40

/** A run must cover all of these to be meaningful. */
const EXPECTED: readonly string[] = [
  'Range',
  'Put',
  'DeleteRange',
  'Txn',
  'Compact',
  'LeaseGrant',
  'LeaseRevoke',
  'LeaseTimeToLive',
  'LeaseKeepAlive',
  'LeaseLeases',
  'Authenticate',
  'UserGet',
  'RoleGet',
  'RoleRevokePermission',
  'events of a watch',
  'etcdserver: permission denied',
  'etcdserver: user name is empty',
  'etcdserver: invalid auth token',
  ...Object.keys(DIFFERENCES),
]

const skip = etcdVersion() === undefined ? 'etcd is not installed' : false

/** If answers have differed, the two servers no longer have the same history. So the next sequence gets new servers. */
let pair: Pair | undefined
const met = new Map<string, number>()

after(async () => pair?.close())

async function run(sequence: Sequence): Promise<void> {
  pair ??= await Pair.open(met)
  try {
    await compare(pair, sequence)
  } catch (error) {
    const broken = pair
    pair = undefined
    await broken.close()
    throw error
  }
}

test('random calls: every answer, event and error as etcd gives it', { skip }, async (t) => {
  const property = fc.asyncProperty(sequences(MAX_STEPS), run)
  const options = { seed: SEED, numRuns: RUNS, examples: [[RARE] as [Sequence]] }
  const details = await fc.check(property, { ...options, ...(PATH !== undefined && { path: PATH }) })
  t.diagnostic(`compared with ${pair?.version}: ${JSON.stringify(Object.fromEntries(met))}`)
  if (!details.failed) {
    if (PATH === undefined) for (const what of EXPECTED) assert.ok(met.has(what), `never met: ${what}`)
    return
  }
  const line = `SKEIN_SEED=${details.seed} SKEIN_PATH=${details.counterexamplePath} npm test -- etcd-random`
  assert.fail(`${String(details.errorInstance)}\nreproduce: ${line}\n${fc.stringify(details.counterexample)}`)
})
