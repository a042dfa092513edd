/** Joining a running cluster: which servers are accepted, and with which identity. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SkeinError, text, utf8, type Result } from '../platform/base/index.ts'
import { connectClient } from '../client/index.ts'
import { createSimulation } from '../lab/index.ts'
import type { RunningServer, ServerEvent, ServerOptions } from '../cluster/member/index.ts'
import type { Member } from '../protocol/etcd/index.ts'
import { yieldMacrotask } from '../platform/world/node/index.ts'
import { startServer } from './index.ts'

type JoinHarness = {
  /** Rejects if the server does not start. */
  readonly start: (
    name: string,
    options: Partial<ServerOptions>,
    onEvent?: (event: ServerEvent) => void,
  ) => Promise<RunningServer>
  /** Crashes the server, and with `losesDisk` wipes its disk. */
  readonly crash: (name: string, how?: { readonly losesDisk: boolean }) => void
  /** The member list as seen by this server. Default: S1. */
  readonly members: (at?: string) => Promise<readonly Member[]>
  /** Adds a member that replaces another one, and returns its id. */
  readonly replace: (replaces: bigint, peerUrl: string) => Promise<bigint | undefined>
  /** Returns the answer of that server to `GET /readyz`. */
  readonly readyz: (at: string) => Promise<string>
  readonly sleep: (ms: number) => Promise<void>
}

/** `names` are the bootstrap members, of which the first `running` are started. */
function inCluster(
  what: string,
  names: readonly string[],
  running: number,
  tell: (harness: JoinHarness) => Promise<void>,
): void {
  test(what, async () => {
    const cluster = names.map((name) => ({ name, address: `${name}:2379` }))
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const start: JoinHarness['start'] = (name, options, onEvent = () => {}) =>
      new Promise((resolve, reject) => {
        const listen = `${name}:2379`
        const fixed = { name, dataDirectory: 'data', listen, engine: 'memory', insecure: true } as const
        const clusterKey = new Uint8Array(32).fill(9)
        const started = (result: Result<RunningServer>): void =>
          result.ok ? resolve(result.value) : reject(new SkeinError(result.error))
        startServer(simulation.process(name).world, { ...fixed, clusterKey, ...options }, onEvent, started)
      })
    const crash: JoinHarness['crash'] = (name, { losesDisk } = { losesDisk: false }) => {
      const process = simulation.process(name)
      process.crash({ keepWrites: !losesDisk, silent: false })
      if (losesDisk) process.disk.lose('data')
      process.restart()
    }
    await simulation.runAsync(async () => {
      await Promise.all(
        names.slice(0, running).map(async (one) => start(one, { cluster, foundsByMajority: running < names.length })),
      )
      await simulation.sleep(3_000)
      const members: JoinHarness['members'] = async (at = 'S1') => {
        const one = connectClient(simulation.process('operator').world, { endpoints: [`${at}:2379`] })
        const { members: all } = await one.memberList()
        one.close()
        return all
      }
      const replace: JoinHarness['replace'] = async (replaces, peerUrl) => {
        const one = connectClient(simulation.process('operator').world, { endpoints: ['S1:2379'] })
        const { member } = await one.memberAdd({ peerUrls: [peerUrl], replaces })
        one.close()
        return member?.id
      }
      const readyz: JoinHarness['readyz'] = (at) =>
        new Promise((resolve) => {
          let answer = ''
          simulation.process('operator').world.network.dial(`${at}:2379`, { timeoutMs: 1_000 }, (opened) => {
            if (!opened.ok) return resolve(opened.error.message) as undefined
            opened.value.write(utf8('GET /readyz HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n'))
            return {
              onData: (bytes) => (answer += text(bytes)),
              onDrain() {},
              onClose: () => resolve(`${answer.split(' ')[1]} ${answer.split('\r\n\r\n')[1]?.trim()}`),
            }
          })
        })
      await tell({ start, crash, members, replace, readyz, sleep: async (ms) => simulation.sleep(ms) })
    })
  })
}

const THREE = ['S1', 'S2', 'S3']

inCluster(
  'with another cluster key it is refused before the cluster hears of it',
  THREE,
  3,
  async ({ start, members }) => {
    const options = { join: ['S1:2379'], clusterKey: new Uint8Array(32).fill(8) }
    await assert.rejects(start('S4', options), { code: 'authentication-failed' })
    assert.deepEqual((await members()).map(({ name }) => name).sort(), ['S1', 'S2', 'S3'])
  },
)

inCluster('one of the first servers that is late may join: it is who it was to be', THREE, 2, async (harness) => {
  const before = (await harness.members()).find(({ name }) => name === 'S3')
  const late = await harness.start('S3', { join: ['S1:2379'] })
  assert.equal(late.memberId, before?.id)
  await harness.sleep(3_000)
  const { leader, isLearner, revision } = late.status()
  assert.deepEqual([leader !== undefined, isLearner, revision], [true, false, 1])
  assert.equal((await harness.members()).length, 3)
  // After the server has run once, an empty disk means that it was lost.
  await assert.rejects(
    harness.start('S3', { dataDirectory: 'other', listen: 'S3:2380', advertise: 'S3:2379', join: ['S1:2379'] }),
    {
      code: 'wrong-instance',
    },
  )
})

inCluster(
  'who takes the place of a server that never told who it is begins as the new member',
  THREE,
  2,
  async (harness) => {
    const old = (await harness.members()).find(({ name }) => name === 'S3')
    assert.equal(old?.unstarted, true)
    const added = await harness.replace(old.id, 'http://S3:2379')
    const next = await harness.start('S3', { join: ['S1:2379'] })
    assert.equal(next.memberId, added)
    await harness.sleep(5_000)
    assert.equal(next.status().isLearner, false)
    assert.ok((await harness.members()).every(({ id }) => id !== old.id))
  },
)

inCluster('who joins says of itself that it has no vote yet, and is not counted on', THREE, 3, async (harness) => {
  const joined = await harness.start('S4', { join: ['S1:2379'] })
  const seen = new Set<string>()
  while (!seen.has('200 ok')) {
    const answer = await harness.readyz('S4')
    seen.add(answer)
    const self = (await harness.members('S4')).find(({ id }) => id === joined.memberId)
    if (answer === '200 ok' || self?.joining !== true) assert.equal(joined.status().isLearner, false)
  }
  assert.ok(seen.has('503 no leader') || seen.has('503 joining: it has no vote yet'), [...seen].join())
})

inCluster('two that come at the same time join one after the other', ['S1'], 1, async ({ start, members, sleep }) => {
  const both = await Promise.all(['S2', 'S3'].map(async (name) => start(name, { join: ['S1:2379'] })))
  await sleep(5_000)
  for (const server of both) assert.equal(server.status().isLearner, false)
  assert.equal((await members()).filter(({ joining }) => joining !== true).length, 3)
})

inCluster(
  'who began its cluster alone cannot begin it again on an empty disk once others have joined',
  ['S1'],
  1,
  async (harness) => {
    const others: RunningServer[] = []
    for (const name of ['S2', 'S3']) {
      others.push(await harness.start(name, { join: ['S1:2379'] }))
      await harness.sleep(3_000)
    }
    const before = await harness.members('S2')
    harness.crash('S1', { losesDisk: true })
    // The server is started with the same options as when it was alone.
    const asEver = { cluster: [{ name: 'S1', address: 'S1:2379' }] }
    const events: ServerEvent[] = []
    await harness.start('S1', asEver, (event) => void events.push(event))
    await harness.sleep(3_000)
    const last = events.at(-1)
    assert.ok(last?.type === 'removed', events.map(({ type }) => type).join())
    assert.equal(last.reason.code, 'wrong-instance')
    assert.match(last.reason.hint, /skein member replace S1 NEW S1:2379/)
    assert.match(await harness.readyz('S1'), /nothing listens there/)
    harness.crash('S1')
    await assert.rejects(harness.start('S1', asEver), { code: 'wrong-instance', message: last.reason.message })
    // With a list of several members, the lost disk is detected before it bootstraps.
    harness.crash('S1', { losesDisk: true })
    await assert.rejects(harness.start('S1', { join: ['S2:2379', 'S3:2379'] }), { code: 'wrong-instance' })
    assert.deepEqual(await harness.members('S2'), before)
    for (const server of others) assert.notEqual(server.status().leader, undefined)
  },
)

inCluster(
  'who began its cluster alone and has its disk goes on, and is told how to be started',
  ['S1'],
  1,
  async (harness) => {
    await harness.start('S2', { join: ['S1:2379'] })
    await harness.sleep(3_000)
    harness.crash('S1')
    const events: ServerEvent[] = []
    const first = await harness.start(
      'S1',
      { cluster: [{ name: 'S1', address: 'S1:2379' }] },
      (event) => void events.push(event),
    )
    await harness.sleep(3_000)
    assert.notEqual(first.status().leader, undefined)
    const told = events.flatMap((event) => (event.type === 'warning' ? [event.message] : []))
    assert.match(told.join(), /S2 is a member too\. .* --join S2:2379 /)
    assert.ok(events.every(({ type }) => type === 'leader' || type === 'warning'))
  },
)

test('joining an unreachable cluster warns once about another server, then gives up', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const heard: string[] = []
  const options = { name: 'S4', dataDirectory: 'data', listen: 'S4:2379', engine: 'memory' } as const
  const asking = {
    join: ['S1:2379', 'S2:2379', options.listen],
    clusterKey: new Uint8Array(32).fill(9),
    insecure: true,
  }
  await simulation.runAsync(
    () =>
      new Promise<void>((resolve) => {
        startServer(
          simulation.process('S4').world,
          { ...options, ...asking },
          (event) => void heard.push(event.type === 'warning' ? event.message : event.type),
          (result) => {
            heard.push(result.ok ? 'started' : result.error.code)
            resolve()
          },
        )
      }),
  )
  assert.equal(heard.length, 2, heard.join('\n'))
  assert.match(
    heard[0] ?? '',
    /^this server has not joined yet, and keeps trying for 30 s: no server answers at S2:2379/,
  )
  assert.equal(heard[1], 'unreachable')
})

/** With fewer voters the server would join as a data server, which needs none of this. */
const ALL_VOTE = { voterCount: 32 }

for (const [code, founders, neverStarted] of [
  ['too-many-learners', [...THREE, 'S4', 'S5'], ['N1', 'N2', 'N3', 'N4']],
  ['not-enough-started', THREE, ['N1', 'N2']],
  ['unhealthy-cluster', THREE, []],
] as const)
  inCluster(`a server gives up joining if ${code} lasts`, founders, 0, async ({ start, crash, replace, sleep }) => {
    const cluster = founders.map((name) => ({ name, address: `${name}:2379` }))
    await Promise.all(founders.map(async (name) => start(name, { cluster, ...ALL_VOTE })))
    await sleep(3_000)
    for (const name of neverStarted) await replace(0n, `http://${name}:2379`)
    if (code === 'unhealthy-cluster') crash('S3')
    await sleep(10_000)
    await assert.rejects(start('S9', { join: ['S1:2379'], ...ALL_VOTE }), { code })
  })

inCluster('endpoints that do not listen yet hide no refusal of the cluster', ['S1'], 1, async (harness) => {
  await harness.replace(0n, 'http://typo:2379')
  for (const join of [
    ['S1:2379', 'S3:2379', 'S4:2379'],
    ['S3:2379', 'S4:2379', 'S1:2379'],
  ])
    await assert.rejects(harness.start('S2', { join }), { code: 'not-enough-started', hint: /skein member remove/ })
})
