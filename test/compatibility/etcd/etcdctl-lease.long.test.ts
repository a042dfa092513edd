/**
 * Runs `etcdctl lease …`, `put --lease`, `lock` and `elect` on a Skein cluster and on real etcd. What is printed must
 * be equal, except for ids, terms, and the order of lists that etcd does not sort. Skein's servers take turns, so that
 * most commands go to one that does not lead.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { after, before, describe, test } from 'node:test'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { ELECTION_TIMEOUT_MS, missing, startEtcd, type EtcdCluster } from './etcd.testkit.ts'
import { argv, etcdctl, normalised, LONG_TIMEOUTS, type Outcome } from './etcdctl.testkit.ts'

const PATIENCE_MS = 60_000

/** `#N` stands for the N-th lease that was granted. */
const ROWS: readonly (readonly [line: string, stdin?: string])[] = [
  ['lease list'],
  ['lease grant 100'],
  ['lease grant 200 -w json'],
  ['lease grant 300 -w fields'],
  ['lease grant 9000000000'],
  ['lease grant 9000000001'],
  ['lease grant 9223372036854775807'],
  ['lease grant x'],
  ['lease grant'],
  ['lease revoke #2'],
  ['lease list'],
  ['lease list -w json'],
  ['lease list -w fields'],
  ['lease timetolive #0'],
  ['lease timetolive #0 --keys'],
  ['put a 1 --lease=#0'],
  ['put b 1 --lease=#0'],
  ['put c 1 --lease=#1'],
  ['put d 1 --lease=123'],
  ['put d 1 --lease=zz'],
  ['get a -w fields'],
  ['lease timetolive #0 --keys'],
  ['lease timetolive #0 --keys -w json'],
  ['lease timetolive #0 --keys -w fields'],
  ['lease timetolive #0'],
  // A key has only the lease that was named last, unless the command ignores leases.
  ['put a 2'],
  ['put b 2 --ignore-lease'],
  ['put c 2 --lease=#0'],
  ['lease timetolive #0 --keys'],
  ['lease timetolive #1 --keys'],
  ['txn', '\nput a 3 --lease=#1\nput e 3 --lease=#1\ndel b\n\n\n'],
  ['txn', '\nput a 3 --lease=123\n\n\n'],
  ['lease timetolive #0 --keys'],
  ['lease timetolive #1 --keys'],
  ['lease keep-alive --once #0'],
  ['lease keep-alive --once #0 -w json'],
  ['lease keep-alive --once 123'],
  ['lease keep-alive --once zz'],
  ['lease keep-alive 123'],
  ['lease revoke #1'],
  ['get "" --prefix --keys-only'],
  ['get c -w fields'],
  ['lease revoke #1'],
  ['lease revoke #1 -w json'],
  ['lease revoke #0 -w json'],
  ['lease revoke zz'],
  ['lease revoke'],
  ['lease timetolive #0'],
  ['lease timetolive #0 --keys -w json'],
  ['lease timetolive zz'],
  ['lease list'],
  ['lock l echo held'],
  ['lock l --ttl=30 false'],
  ['get l --prefix --count-only -w fields'],
  // These leases run out after a few seconds, so no row after them may ask for leases.
  ['lease grant 1'],
  ['lease grant 0'],
  ['lease grant -- -5'],
]

const skip = missing('etcdctl') || missing('etcd')

type Side = { readonly ids: bigint[]; readonly endpoints: () => readonly string[] }

describe('etcdctl 3.4 lease', { skip }, () => {
  let skein: TestCluster
  let etcd: EtcdCluster
  let turn = 0
  const ours: Side = { ids: [], endpoints: () => [skein.endpoints[turn++ % 3] as string] }
  const theirs: Side = { ids: [], endpoints: () => etcd.endpoints }
  before(async () => {
    ;[skein, etcd] = await Promise.all([
      startCluster(3, { electionTimeoutMs: ELECTION_TIMEOUT_MS }),
      // The shortest time of a lease follows from this timeout.
      startEtcd(1, ['--election-timeout', String(ELECTION_TIMEOUT_MS)]),
    ])
  })
  after(async () => {
    for (const child of children) child.kill('SIGKILL')
    await Promise.all([skein?.close(), etcd?.close()])
  })

  for (const [line, stdin] of ROWS) {
    test(`as etcd: ${line}${stdin === undefined ? '' : ` < ${JSON.stringify(stdin)}`}`, async () => {
      const [expected, actual] = await Promise.all([asked(theirs, line, stdin), asked(ours, line, stdin)])
      assert.deepEqual(actual, expected)
    })
  }

  test('as etcd: lease keep-alive, until the lease is revoked', async () => {
    const scenario = async (side: Side): Promise<unknown> => {
      await asked(side, 'lease grant 15')
      const id = side.ids.at(-1) as bigint
      const keeping = running(side.endpoints(), `lease keep-alive ${id.toString(16)}`)
      await keeping.lines(1)
      await asked(side, `lease revoke #${side.ids.length - 1}`)
      const { status, stdout, stderr } = await keeping.exit()
      // How often the lease was kept alive before depends on time, so equal lines are joined.
      const lines = [...new Set(stdout.split('\n'))].join('\n')
      return shown(side, 'lease keep-alive', { status, stdout: lines, stderr })
    }
    const [expected, actual] = await Promise.all([scenario(theirs), scenario(ours)])
    assert.deepEqual(actual, expected)
  })

  test('as etcd: a lease expires with its keys', async () => {
    const scenario = async (side: Side): Promise<unknown> => {
      await asked(side, 'lease grant 2')
      const id = `#${side.ids.length - 1}`
      const watching = running(side.endpoints(), 'watch gone')
      await asked(side, `put gone/1 x --lease=${id}`)
      // etcd may expire a lease half a second late, and checks only twice a second.
      for (const end = Date.now() + PATIENCE_MS; ;) {
        const { stdout } = await etcdctl(side.endpoints(), 'get gone/1')
        if (stdout === '') break
        assert.ok(Date.now() < end, 'the lease never ran out')
      }
      await watching.end()
      return [
        await asked(side, `lease timetolive ${id} --keys`),
        await asked(side, `lease keep-alive --once ${id}`),
        await asked(side, `put gone/2 x --lease=${id}`),
        await asked(side, 'lease list'),
      ]
    }
    const [expected, actual] = await Promise.all([scenario(theirs), scenario(ours)])
    assert.deepEqual(actual, expected)
  })

  test('as etcd: elect, and the next one when the first is gone', async () => {
    const scenario = async (side: Side): Promise<unknown> => {
      const first = running(side.endpoints(), 'elect e one')
      await first.lines(2)
      const second = running(side.endpoints(), 'elect e two')
      const firstSaid = shown(side, 'elect', await first.end())
      await second.lines(2)
      const observed = await asked(side, 'get e --prefix --print-value-only')
      return [firstSaid, observed, shown(side, 'elect', await second.end())]
    }
    const [expected, actual] = await Promise.all([scenario(theirs), scenario(ours)])
    assert.deepEqual(actual, expected)
  })
})

async function asked(side: Side, line: string, stdin?: string): Promise<Outcome> {
  const named = (text: string): string =>
    text.replaceAll(/#(\d+)/g, (_, at: string) => (side.ids[Number(at)] ?? 0n).toString(16))
  const outcome = await etcdctl(side.endpoints(), named(line), stdin === undefined ? '' : named(stdin))
  if (line.startsWith('lease grant') && outcome.status === 0) side.ids.push(grantedId(outcome.stdout))
  return shown(side, line, outcome)
}

function grantedId(stdout: string): bigint {
  const hex = /^lease ([0-9a-f]+) granted/.exec(stdout)?.[1]
  if (hex !== undefined) return BigInt(`0x${hex}`)
  const decimal = /"ID"\s*:\s*(\d+)/.exec(stdout)?.[1]
  assert.ok(decimal !== undefined, stdout)
  return BigInt(decimal)
}

/** Takes out what differs between any two runs: ids, seconds that have passed, and the order of ids and keys. */
function shown(side: Side, line: string, outcome: Outcome): Outcome {
  const { status, stdout, stderr } = normalised(line, outcome)
  const clean = (text: string): string => {
    let named = text
    for (const [at, id] of side.ids.entries()) {
      named = named.replaceAll(id.toString(16).padStart(16, '0'), `#${at}`).replaceAll(id.toString(), `#${at}`)
    }
    return (
      named
        .replaceAll(/remaining\(\d+s\)/g, 'remaining(Ns)')
        .replaceAll(/"(ttl|TTL)"( : |:)\d+/g, '"$1"$2N')
        // Locks and elections grant leases of their own, and print their ids.
        .replaceAll(/^((l|e)\/)?[0-9a-f]{10,16}$/gm, '$1ID')
        .replaceAll(/keys\(\[(.*)\]\)/g, (_, keys: string) => `keys(${keys.split(' ').sort().join(' ')})`)
        .replaceAll(/"keys":\[(.*)\]/g, (_, keys: string) => `"keys":${keys.split(',').sort().join(',')}`)
    )
  }
  const isOrdered = !line.startsWith('lease list') && !line.includes('-w fields')
  const text = clean(stdout)
  const ordered = isOrdered
    ? text
    : text
        .split(/\n|(?<=[[{},\]])/)
        .sort()
        .join('\n')
  return { status, stdout: ordered, stderr: clean(stderr) }
}

/** Commands that may still run after a failed test. */
const children: ChildProcess[] = []

/** Runs a command that goes on until it is interrupted. */
function running(
  endpoints: readonly string[],
  line: string,
): {
  readonly lines: (count: number) => Promise<void>
  /** Interrupts the command. */
  readonly end: () => Promise<Outcome>
  /** Waits until the command ends by itself. */
  readonly exit: () => Promise<Outcome>
} {
  const child = spawn('etcdctl', [...LONG_TIMEOUTS, `--endpoints=${endpoints.join(',')}`, ...argv(line)], {
    env: { ...process.env, ETCDCTL_API: '3' },
  })
  children.push(child)
  let stdout = ''
  let stderr = ''
  let look: (() => void) | undefined
  child.stdout.setEncoding('latin1').on('data', (data: string) => {
    stdout += data
    look?.()
  })
  child.stderr.setEncoding('latin1').on('data', (data: string) => (stderr += data))
  const exited = new Promise<number | null>((resolve) => child.once('close', resolve))
  return {
    lines: (count) =>
      new Promise((resolve, reject) => {
        const late = setTimeout(() => reject(new Error(`etcdctl ${line}: ${stdout}${stderr}`)), PATIENCE_MS)
        look = () => {
          if (stdout.split('\n').length <= count) return
          clearTimeout(late)
          look = undefined
          resolve()
        }
        look()
      }),
    async end() {
      child.kill('SIGINT')
      return { status: await exited, stdout, stderr }
    },
    async exit() {
      const late = setTimeout(() => child.kill('SIGKILL'), PATIENCE_MS)
      const status = await exited
      clearTimeout(late)
      return { status, stdout, stderr }
    },
  }
}
