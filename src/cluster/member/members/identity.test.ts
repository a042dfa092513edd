/** Server identity: persistence, mismatched directories, and lost disks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FLOOR_LEVEL, MAX_SUPPORTED_LEVEL, type Result, text, utf8 } from '../../../platform/base/index.ts'
import { createSimulation, type SimServer } from '../../../lab/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { BootstrapInfo, Identity, ExpectedIdentity } from './identity.ts'
import { clusterIdOf, memberIdOf, openIdentity, saveIdentity } from './identity.ts'
import { openServer } from '../../spaces/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

const MEMBERS = [{ name: 'S1', address: 'S1:2379' }]
const CLUSTER = clusterIdOf('', MEMBERS)
const EXPECTED: ExpectedIdentity = { name: 'S1', address: 'S1:2379', token: '' }
const BEGINNING: BootstrapInfo = {
  cluster: CLUSTER,
  member: memberIdOf(CLUSTER, 'S1'),
  token: '',
  joined: false,
  members: MEMBERS.map((member) => ({ ...member, id: memberIdOf(CLUSTER, member.name) })),
}

function rig(): {
  readonly world: World
  readonly open: (wanted?: ExpectedIdentity) => Result<Identity>
  readonly read: () => string
  readonly write: (content: string) => void
  readonly save: (identity: Identity) => void
} {
  const simulation = createSimulation({ seed: 1 })
  const process = simulation.process('S1')
  const { world } = process
  const wait = <T>(start: (done: (value: T) => void) => void): T => {
    let got: { readonly value: T } | undefined
    start((value) => {
      got = { value }
    })
    simulation.run({ until: () => got !== undefined })
    assert.ok(got !== undefined)
    return got.value
  }
  wait((done) => world.disk.makeDirectory('d', done))
  return {
    world,
    open: (wanted = EXPECTED) =>
      wait((done) => openIdentity(world, 'd', wanted, (begin) => begin({ ok: true, value: BEGINNING }), done)),
    read: () => text(process.disk.peek('d/identity.json') ?? new Uint8Array(0)),
    write: (content) => void wait((done) => world.disk.replace('d/identity.json', [utf8(content)], done)),
    save: (identity) => void wait((done) => saveIdentity(world, 'd', identity, done)),
  }
}

function codeOf(result: Result<unknown>): string {
  return result.ok ? 'ok' : result.error.code
}

test('the instance id is generated once, and the incarnation increases at each start', () => {
  const { open } = rig()
  const first = open()
  const second = open()
  assert.ok(first.ok && second.ok)
  assert.deepEqual(second.value.instance, first.value.instance)
  assert.deepEqual([first.value.incarnation, second.value.incarnation], [1n, 2n])
})

test('a restart with reserved incarnations leaves the identity file alone, and none is used twice', () => {
  const { open, read } = rig()
  const incarnationOf = (reservesIncarnations: boolean): bigint => {
    const opened = open({ ...EXPECTED, reservesIncarnations })
    return opened.ok ? opened.value.incarnation : assert.fail(opened.error.message)
  }
  assert.equal(incarnationOf(true), 1n)
  const file = read()
  assert.deepEqual([incarnationOf(true), incarnationOf(true), read()], [2n, 3n, file])
  // As after a rollback, and another upgrade.
  assert.deepEqual([incarnationOf(false), incarnationOf(true), incarnationOf(true)], [1_002n, 1_003n, 1_004n])
})

test('a directory of another server or cluster is rejected', () => {
  const { open } = rig()
  open()
  assert.equal(codeOf(open({ ...EXPECTED, name: 'S2' })), 'data-mismatch')
  assert.equal(codeOf(open({ ...EXPECTED, token: 'another' })), 'data-mismatch')
  assert.equal(codeOf(open()), 'ok')
  // A server that joined has no cluster token.
  assert.equal(codeOf(open({ ...EXPECTED, token: undefined })), 'ok')
})

test('an identity file from a newer version is left untouched', () => {
  const { open, read, write } = rig()
  open()
  write(read().replace('"format": 2', '"format": 4'))
  assert.equal(codeOf(open()), 'data-newer')
  assert.match(read(), /"format": 4/)
})

test('pre-feature-level versions reject the directory only once the level is raised', () => {
  const { open, read, save } = rig()
  const first = open()
  assert.ok(first.ok)
  assert.match(read(), /"format": 2/)
  save({ ...first.value, level: MAX_SUPPORTED_LEVEL })
  const second = open()
  assert.ok(second.ok)
  assert.match(read(), /"format": 3/)
  assert.equal(second.value.level, MAX_SUPPORTED_LEVEL)
  save({ ...first.value, level: MAX_SUPPORTED_LEVEL + 1 })
  assert.equal(codeOf(open()), 'data-newer')
})

test('unconfirmed founders and a due handover are remembered after the rise to the floor', () => {
  const { open, save } = rig()
  const reopen = (identity?: Identity): Identity => {
    if (identity !== undefined) save(identity)
    const opened = open()
    return opened.ok ? opened.value : assert.fail(opened.error.message)
  }
  const founder = reopen()
  assert.equal(reopen({ ...founder, level: FLOOR_LEVEL }).awaitsFounders, true)
  // 0.6.0, at level 32, is the last release whose unlisted replicas can have unreplicated writes.
  const stores = [0, 1, 32, 33].map((level) => reopen({ ...founder, level }))
  const risen = stores.map((identity) => reopen({ ...identity, level: FLOOR_LEVEL }).handsOverUnlisted)
  assert.deepEqual(risen, [false, true, true, false])
})

test('a founder remembers across a restart at which level its cluster began', () => {
  const { open, save } = rig()
  const first = open()
  assert.ok(first.ok)
  save({ ...first.value, foundedLevel: MAX_SUPPORTED_LEVEL })
  const second = open()
  assert.ok(second.ok)
  assert.equal(second.value.foundedLevel, MAX_SUPPORTED_LEVEL)
})

test('a truncated or modified identity file is detected and not replaced', () => {
  const { world, open, read, write } = rig()
  const first = open()
  assert.ok(first.ok)
  const peers = new Map([[memberIdOf(CLUSTER, 'S2'), new Uint8Array(16).fill(7)]])
  saveIdentity(world, 'd', { ...first.value, founded: true, peers }, () => {})
  open()
  const whole = read()
  const trimmed = whole.trimEnd()
  for (let at = 0; at < trimmed.length; at++) {
    write(trimmed.slice(0, at))
    assert.equal(codeOf(open()), 'identity-damaged', `cut at ${at}`)
  }
  for (let at = 0; at < trimmed.length; at++) {
    const changed = trimmed[at] === '1' ? '2' : '1'
    if (/\s/.test(trimmed[at] ?? '')) continue
    write(trimmed.slice(0, at) + changed + trimmed.slice(at + 1))
    const code = codeOf(open())
    assert.ok(code === 'identity-damaged' || code === 'data-newer', `${changed} at ${at}: ${code}`)
  }
  write(whole)
  assert.equal(codeOf(open()), 'ok')
})

test('a weak directory lock is logged and reported as a warning', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('S1')
  const weakness = 'd is on a network file system'
  const told: string[] = []
  const exposed: World = {
    ...world,
    diagnostics: { ...world.diagnostics, log: (level, event) => void told.push(`${level} ${event}`) },
    disk: { ...world.disk, lock: (_path, done) => done({ ok: true, value: { release: () => undefined, weakness } }) },
  }
  const common = { name: 'S1', listen: 'S1:2379', cluster: MEMBERS, clusterKey: new Uint8Array(32), insecure: true }
  openServer(
    exposed,
    { ...common, dataDirectory: 'd', engine: 'memory' },
    (event) => event.type === 'warning' && told.push(event.message),
    (opened) => assert.ok(opened.ok),
  )
  simulation.run({ untilMs: 1_000 })
  assert.deepEqual(told.slice(0, 2), ['warn data-directory-exposed', weakness])
})

test('a data directory serves one server at a time', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('S1')
  const results: string[] = []
  const options = {
    name: 'S1',
    dataDirectory: 'd',
    listen: 'S1:2379',
    cluster: MEMBERS,
    clusterKey: new Uint8Array(32),
    engine: 'memory' as const,
    insecure: true,
  }
  openServer(
    world,
    options,
    () => {},
    (first) => {
      results.push(codeOf(first))
      openServer(
        world,
        options,
        () => {},
        (second) => {
          results.push(codeOf(second))
          if (first.ok)
            first.value.close(() =>
              openServer(
                world,
                options,
                () => {},
                (third) => results.push(codeOf(third)),
              ),
            )
        },
      )
    },
  )
  simulation.run({ untilMs: 5_000 })
  assert.deepEqual(results, ['ok', 'data-in-use', 'ok'])
})

async function wipe(it: ClusterTest, server: SimServer, directory = 'data'): Promise<void> {
  server.crash({ silent: false })
  server.process.disk.lose(directory)
  await it.simulation.sleep(50)
  server.start()
}

clusterTest(
  'a server with a wiped disk is rejected, does not vote, and gets recovery advice',
  { problems: /wrong-instance|raft durability: .* starts with/ },
  async (it) => {
    const leader = await it.leader()
    const [wiped, other] = (await it.followers()) as [SimServer, SimServer]
    await it.fill(leader, 20)
    it.lose(wiped)
    await wipe(it, wiped)
    await it.until('it is told', () =>
      it.logged.some(
        ({ process, event, fields }) =>
          process === wiped.name && event === 'peer-refused' && fields?.['code'] === 'wrong-instance',
      ),
    )
    assert.equal(await it.put(leader, 'two are enough', 'a'), 'ok')
    const written = leader.running?.status().appliedIndex ?? 0
    await it.until('the other has applied it', () => (other.running?.status().appliedIndex ?? 0) >= written)
    leader.crash({ silent: false })
    // The survivor must not form a quorum with the wiped server, which has lost its votes and log.
    await it.simulation.sleep(10_000)
    assert.equal(it.cluster.leader(), undefined)
    assert.equal(await it.put(other, 'refused', 'b'), 'no-leader')
    assert.equal(await it.get(other, 'two are enough', 'serializable'), 'a')
    leader.start()
    await it.until('two are enough again', () => it.cluster.leader() !== undefined)
    await it.until('both know', () => other.running?.status().leader !== undefined)
    assert.equal(await it.get(other, 'two are enough'), 'a')
    // A wiped server of a multi-member bootstrap is harmless, so it keeps running and reporting the remedy.
    assert.ok(wiped.running !== undefined)
    assert.equal(wiped.running.status().leader, undefined)
  },
)

clusterTest(
  'a server whose WAL is missing fails to start and says why',
  { problems: /does not start: log-damaged/ },
  async (it) => {
    const leader = await it.leader()
    const [one] = (await it.followers()) as [SimServer]
    await it.fill(leader, 20)
    it.lose(one)
    await wipe(it, one, 'data/log')
    await it.until('it is refused', () =>
      it.cluster.problems.some((problem) => problem.includes(`${one.name} does not start`)),
    )
    assert.match(it.cluster.problems.join(), /log-damaged.*files are missing/)
  },
)

clusterTest('a server whose storage engine is missing recovers from a complete WAL', {}, async (it) => {
  const leader = await it.leader()
  const [one] = (await it.followers()) as [SimServer]
  await it.fill(leader, 30)
  await it.simulation.sleep(500)
  await wipe(it, one, 'data/engine')
  await it.until('it caught up', () => one.running?.status().revision === leader.running?.status().revision)
})

clusterTest(
  'a server whose storage engine is missing fails to start if the WAL is compacted',
  { problems: /does not start: engine-damaged/ },
  async (it) => {
    const leader = await it.leader()
    const [one] = (await it.followers()) as [SimServer]
    for (let i = 0; i < 4; i++) {
      await it.fill(leader, 100)
      await it.simulation.sleep(400)
    }
    it.lose(one)
    await wipe(it, one, 'data/engine')
    await it.until('it is refused', () =>
      it.cluster.problems.some((problem) => problem.includes(`${one.name} does not start`)),
    )
  },
)
