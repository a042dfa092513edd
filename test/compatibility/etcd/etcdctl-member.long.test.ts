/**
 * Runs etcdctl's member commands on a real etcd cluster and on Skein, step by step. What is printed, and the exit
 * codes, must be equal, except for ids and addresses. Where Skein differs on purpose,
 * src/replication/replica/members/member-rules.ts says why: it takes a learner although a voter is down, and lists several servers
 * that join.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { allListed, startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { ELECTION_TIMEOUT_MS, missing, startEtcd, type EtcdCluster } from './etcd.testkit.ts'
import { etcdctl, normalisedSet, type Outcome } from './etcdctl.testkit.ts'

const skip = missing('etcdctl') || missing('etcd')
const LIMIT_MS = 60_000

type Row = { readonly id: string; readonly name: string; readonly peerUrl: string }

/**
 * `{S2}` stands for the id of S2, and `{S2.peer}` for its peer URL. A member that has not started has no name yet, so
 * the end of its URL stands for it: `{:4}`, `{:4.peer}`.
 */
const STEPS: readonly string[] = [
  'member add',
  'member add S4',
  'member add S4 --peer-urls=nonsense',
  'member add S4 --peer-urls=http://127.0.0.1:4/path',
  'member add S4 --peer-urls=http://127.0.0.1:4',
  'member list',
  'member list -w json',
  'member list -w table',
  'member remove {:4}',
  'member remove {gone}',
  'member list',
  'member remove',
  'member remove 1234',
  'member remove zz',
  'member add S9 --peer-urls={S1.peer}',
  'member update {S2} --peer-urls={S2.peer}',
  'member update {S2} --peer-urls={S1.peer}',
  'member update {S2} --peer-urls=nonsense',
  'member update {S2}',
  'member update 1234 --peer-urls=http://127.0.0.1:4',
  'member promote {S2}',
  'member promote 1234',
  'member promote',
  'member add L --learner --peer-urls=http://127.0.0.1:5',
  'member list',
  'member list -w fields',
  'member add M --learner --peer-urls=http://127.0.0.1:6',
  'member promote {:5}',
  'member remove {:5} -w json',
  'member list',
]

describe('etcdctl member', { skip }, () => {
  let skein: TestCluster
  let etcd: EtcdCluster
  const gone = new Map<readonly string[], string>()
  before(async () => {
    ;[skein, etcd] = await Promise.all([startCluster(3, { electionTimeoutMs: ELECTION_TIMEOUT_MS }), startEtcd(3)])
    await allListed(skein.endpoints)
  })
  after(async () => {
    await Promise.all([skein?.close(), etcd?.close()])
  })

  for (const [i, step] of STEPS.entries()) {
    test(`as etcd, ${i + 1}: ${step}`, async () => {
      const [expected, actual] = await Promise.all([run(etcd.endpoints, step, gone), run(skein.endpoints, step, gone)])
      assert.deepEqual(inOrder(step, actual), inOrder(step, expected))
    })
  }
})

async function run(endpoints: readonly string[], step: string, gone: Map<readonly string[], string>): Promise<Outcome> {
  const line = await filled(endpoints, step, gone)
  const end = Date.now() + LIMIT_MS
  for (;;) {
    // Only one server is asked. It answers once it has applied the change, and so shows it from then on.
    const outcome = await etcdctl(endpoints.slice(0, 1), line)
    // etcd answers this in the first five seconds after a member has started.
    if (!outcome.stderr.includes('unhealthy cluster') || Date.now() > end) return outcome
    await new Promise((resolve) => setTimeout(resolve, 200))
  }
}

async function filled(
  endpoints: readonly string[],
  step: string,
  gone: Map<readonly string[], string>,
): Promise<string> {
  if (!step.includes('{')) return step
  const rows = await list(endpoints)
  return step.replace(/\{([^.}]*)(\.peer)?\}/g, (_, who: string, peer: string | undefined) => {
    if (who === 'gone') return gone.get(endpoints) ?? ''
    const row = rows.find(({ name, peerUrl }) => (who.startsWith(':') ? peerUrl.endsWith(who) : name === who))
    assert.ok(row !== undefined, `${who} is not among ${JSON.stringify(rows)}`)
    if (step.startsWith('member remove')) gone.set(endpoints, row.id)
    return peer === undefined ? row.id : row.peerUrl
  })
}

async function list(endpoints: readonly string[]): Promise<readonly Row[]> {
  const { stdout } = await etcdctl(endpoints.slice(0, 1), 'member list')
  return stdout
    .trim()
    .split('\n')
    .map((line) => {
      const [id = '', , name = '', peerUrl = ''] = line.split(', ')
      return { id, name, peerUrl }
    })
}

/** Sorts the members, because each cluster lists them in an order of its own. */
function inOrder(step: string, outcome: Outcome): Outcome {
  const sorted = (text: string): string =>
    text.replace(/ETCD_INITIAL_CLUSTER="([^"]*)"/g, (_, all: string) => {
      const parts = all.split(',').map((part) => part.replace(/127\.0\.0\.1:\d+/, 'ADDRESS'))
      return `ETCD_INITIAL_CLUSTER="${parts.sort().join()}"`
    })
  return normalisedSet(step, { ...outcome, stdout: sorted(outcome.stdout) })
}
