/**
 * Does what an operator does with Debian's etcdctl 3.4, on a Skein cluster and on real etcd: snapshots, checks,
 * mirrors, alarms, and commands that are typed in. What is printed must be equal, except for ids, sizes and times.
 *
 * What `snapshot restore` makes of Skein's snapshots is in etcd-files.long.test.ts.
 *
 * `etcdctl check` takes a minute and more on each side, so it runs only if SKEIN_CHECKS is set. Its verdicts on latency
 * and throughput are printed, not asserted: on a busy machine etcd fails them too.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { connectClient } from '../../../src/client/index.ts'
import { ALARM_TYPE } from '../../../src/protocol/etcd/index.ts'
import { openNodeWorld } from '../../../src/platform/world/node/index.ts'
import { allListed, startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { ELECTION_TIMEOUT_MS, missing, startEtcd, type EtcdCluster } from './etcd.testkit.ts'
import { etcdctl, normalised, normalisedSet, LONG_TIMEOUTS, type Outcome } from './etcdctl.testkit.ts'

const PATIENCE_MS = 60_000
/** A check works for a minute. The rest is for what comes before and after it, and for a busy machine. */
const CHECK_MS = 240_000

const skip = missing('etcdctl') || missing('etcd')

type Side = { readonly name: string; readonly endpoints: readonly string[] }
type TestBody = (side: Side) => Promise<unknown>

describe('etcdctl 3.4, as an operator uses it', { skip }, () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-operations-'))
  let skein: TestCluster
  let etcd: EtcdCluster
  before(async () => {
    ;[skein, etcd] = await Promise.all([startCluster(3, { electionTimeoutMs: ELECTION_TIMEOUT_MS }), startEtcd(3)])
    await allListed(skein.endpoints)
  })
  after(async () => {
    for (const child of children) child.kill('SIGKILL')
    await Promise.all([skein?.close(), etcd?.close()])
    rmSync(directory, { recursive: true, force: true })
  })
  const sides = (): readonly [Side, Side] => [
    { name: 'etcd', endpoints: etcd.endpoints },
    { name: 'skein', endpoints: skein.endpoints },
  ]
  const asEtcd = (name: string, body: TestBody): void => {
    test(`as etcd: ${name}`, async () => {
      const [expected, actual] = await Promise.all(sides().map(body))
      assert.deepEqual(actual, expected)
    })
  }
  const one = ({ endpoints }: Side): readonly string[] => endpoints.slice(0, 1)

  asEtcd('snapshot save, of one server', async (side) => {
    await etcdctl(one(side), 'put saved yes')
    const file = join(directory, `${side.name}.db`)
    const { status, stdout } = await etcdctl(one(side), `snapshot save ${file}`)
    return { status, stdout: stdout.replace(file, 'FILE'), remainder: statSync(file).size % 512 }
  })

  asEtcd('snapshot status, of what was saved', async ({ name }) => {
    const { status, stdout } = await etcdctl([], `snapshot status ${join(directory, `${name}.db`)} -w json`)
    const found = JSON.parse(stdout) as Readonly<Record<string, number>>
    return { status, fields: Object.keys(found), hasKeys: (found['totalKey'] ?? 0) > 0 }
  })

  asEtcd('snapshot save, of several servers and without a file', async (side) => {
    const several = await etcdctl(side.endpoints, `snapshot save ${join(directory, `${side.name}.several`)}`)
    assert.ok(!existsSync(join(directory, `${side.name}.several`)))
    return [normalised('snapshot', several), normalised('snapshot', await etcdctl(one(side), 'snapshot save'))].map(
      ({ status, stderr }) => ({ status, stderr: stderr.replace(/\[.*\]/, '[ENDPOINTS]') }),
    )
  })

  asEtcd('txn -i asks for its parts', async (side) => {
    const typed = 'version("typed") = "0"\n\nput typed 1\nget typed\n\nget typed\n\n'
    const first = await etcdctl(one(side), 'txn -i', typed)
    return [normalised('txn', first), normalised('txn', await etcdctl(one(side), 'txn --interactive', typed))]
  })

  asEtcd('lock: its command and its exit code', async (side) => {
    const outcomes: Outcome[] = []
    for (const line of ['lock l -- sh -c "test $ETCD_LOCK_REV -gt 0 && exit 3"', 'lock l nosuchcommand', 'lock'])
      outcomes.push(normalised('lock', await etcdctl(one(side), line)))
    return [outcomes, await etcdctl(one(side), 'get l --prefix --keys-only')]
  })

  asEtcd('elect -l observes, in order', async (side) => {
    const observer = running(one(side), 'elect -l stage')
    const said: string[] = []
    for (const proposal of ['one', 'two']) {
      const leader = running(one(side), `elect stage ${proposal}`)
      await leader.until((text) => text.includes(proposal))
      await observer.until((text) => text.includes(proposal))
      said.push(withoutIds((await leader.end()).stdout))
    }
    return [said, withoutIds((await observer.end()).stdout)]
  })

  asEtcd('make-mirror copies what is there and what comes', async (side) => {
    const target = await (side.name === 'etcd' ? startEtcd(1) : startCluster(1))
    try {
      for (const line of ['put mirror/a 1', 'put mirror/b 2', 'put elsewhere 3']) await etcdctl(one(side), line)
      const mirror = running(one(side), `make-mirror ${target.endpoints[0]} --prefix=mirror/ --dest-prefix=copy/`)
      const copied = async (key: string, value: string): Promise<void> =>
        arrives(async () => (await etcdctl(target.endpoints, `get ${key} --print-value-only`)).stdout, `${value}\n`)
      await copied('copy/b', '2')
      await etcdctl(one(side), 'del mirror/a')
      await etcdctl(one(side), 'put mirror/c 4')
      await copied('copy/c', '4')
      await mirror.end()
      return [await etcdctl(target.endpoints, 'get "" --prefix')]
    } finally {
      await target.close()
    }
  })

  asEtcd('a raised alarm: listed, heeded, disarmed', async (side) => {
    await raise(side.endpoints)
    const said: Outcome[] = []
    for (const line of ['alarm list', 'put refused x', 'endpoint health', 'alarm disarm', 'alarm list', 'put taken x'])
      said.push(blankIds(normalised(line, await etcdctl(one(side), line))))
    return said.map(({ status, stdout, stderr }) => ({ status, stdout, stderr: stderr.replace(/took.*/, 'TOOK') }))
  })

  asEtcd('every member: defrag --cluster and endpoint hashkv --cluster', async (side) => {
    const said: Outcome[] = []
    for (const line of ['defrag --cluster', 'endpoint hashkv --cluster'])
      said.push(normalisedSet(line, await etcdctl(one(side), line)))
    type Row = { readonly HashKV: { readonly hash: number; readonly header: { readonly revision: number } } }
    for (;;) {
      const { stdout } = await etcdctl(side.endpoints, 'endpoint hashkv -w json')
      const hashes = (JSON.parse(stdout) as Row[]).map(({ HashKV }) => HashKV)
      // A member may apply the last write a moment later than the others.
      if (new Set(hashes.map(({ header }) => header.revision)).size === 1)
        return [said, new Set(hashes.map(({ hash }) => hash)).size]
    }
  })

  for (const check of ['check perf --load=s', 'check datascale --load=s']) {
    const options = { skip: process.env['SKEIN_CHECKS'] === undefined && 'takes minutes: SKEIN_CHECKS=1 runs it' }
    test(`as etcd: ${check} has no errors, compacts and defragments`, options, async (t) => {
      for (const side of sides()) {
        const { stdout } = await etcdctl(one(side), `${check} --auto-compact --auto-defrag`, '', CHECK_MS)
        const left = await etcdctl(one(side), 'get /etcdctl-check --prefix --keys-only --limit=1')
        const verdicts = stdout.match(/(PASS|FAIL|Slowest request took too|Stddev too).*/g)?.join('; ') ?? ''
        t.diagnostic(`${side.name}: ${verdicts}`)
        assert.match(verdicts, /Throughput|Approximate system memory/, side.name)
        assert.doesNotMatch(verdicts, /too many errors/, side.name)
        assert.match(stdout, /Compacted with revision \d+.*Defragmented "/s, side.name)
        assert.equal(left.stdout, '', side.name)
      }
    })
  }
})

function withoutIds(text: string): string {
  return text.replaceAll(/[0-9a-f]{10,16}/g, 'ID')
}

function blankIds({ status, stdout, stderr }: Outcome): Outcome {
  return { status, stdout: stdout.replaceAll(/memberID:\d+/g, 'memberID:N'), stderr }
}

function rethrow(problem: unknown): never {
  throw problem
}

/** Raises an alarm about the first member, which none of etcdctl's commands can do. */
async function raise(endpoints: readonly string[]): Promise<void> {
  const world = openNodeWorld({ onFail: rethrow })
  const client = connectClient(world, { endpoints })
  try {
    const { members } = await client.memberList()
    const memberId = members.find(({ name }) => name === 'S1')?.id
    assert.ok(memberId !== undefined)
    await client.maintenance.raise({ memberId, alarm: ALARM_TYPE.nospace })
  } finally {
    client.close()
    world.stop()
  }
}

async function arrives(read: () => Promise<string>, expected: string): Promise<void> {
  const end = Date.now() + PATIENCE_MS
  for (;;) {
    const text = await read()
    if (text === expected) return
    assert.ok(Date.now() < end, `never came: ${expected}; last ${text}`)
  }
}

/** Commands that may still run after a failed test. */
const children: ChildProcess[] = []

/** Runs a command that goes on until it is interrupted. */
function running(
  endpoints: readonly string[],
  line: string,
): {
  until(is: (stdout: string) => boolean): Promise<void>
  end(): Promise<Outcome>
} {
  const child = spawn('etcdctl', [...LONG_TIMEOUTS, `--endpoints=${endpoints.join(',')}`, ...line.split(' ')], {
    env: { ...process.env, ETCDCTL_API: '3' },
  })
  children.push(child)
  let stdout = ''
  let stderr = ''
  let look = (): void => undefined
  child.stdout.setEncoding('latin1').on('data', (data: string) => {
    stdout += data
    look()
  })
  child.stderr.setEncoding('latin1').on('data', (data: string) => (stderr += data))
  const exited = new Promise<number | null>((resolve) => child.once('close', resolve))
  return {
    until: (is) =>
      new Promise((resolve, reject) => {
        const late = setTimeout(() => reject(new Error(`etcdctl ${line}: ${stdout}${stderr}`)), PATIENCE_MS)
        look = () => {
          if (!is(stdout)) return
          clearTimeout(late)
          resolve()
        }
        look()
      }),
    async end() {
      child.kill('SIGINT')
      return { status: await exited, stdout, stderr }
    },
  }
}
