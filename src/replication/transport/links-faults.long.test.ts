import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MemberId } from '../../platform/base/index.ts'
import { drawsOf, LAN } from '../../lab/index.ts'
import type { Lane } from './index.ts'
import { type Cluster, createCluster, type Member, pairUp } from './links.testkit.ts'
import { SILENCE_MS, TICK_MS } from './session.ts'

/** Upper bound for detecting a dead connection, not counting simulated latency. */
const NOTICED_MS = SILENCE_MS + 2 * TICK_MS

test('connections that are reset come back at once', () => {
  const { simulation, a, b, until } = pairUp('reset')
  for (let i = 0; i < 10; i++) {
    simulation.resetConnections('a', 'b')
    until(() => !a.isUp(b, 'control') && !b.isUp(a, 'control'), 10)
    until(() => a.isUp(b) && b.isUp(a), 150)
  }
  const ups = (member: Member): number => member.heard.filter((line) => line.startsWith('up')).length
  assert.equal(ups(a), 22)
  assert.equal(ups(b), 22)
})

test('an idle connection stays up on a few heartbeat bytes a second', () => {
  const { a, b, run } = pairUp('idle')
  const before = a.links.stats().map(({ sentBytes }) => sentBytes)
  run(60_000)
  assert.ok(a.isUp(b) && b.isUp(a))
  for (const [i, { sentBytes, dials }] of a.links.stats().entries()) {
    assert.ok(sentBytes - (before[i] ?? 0) <= 60 * 2 * 20 + 20, `${sentBytes}`)
    assert.ok(dials <= 1)
  }
})

test('both sides detect a partition in time and reconnect after it heals, without resending old frames', () => {
  const { simulation, a, b, until, run } = pairUp('partition')
  simulation.partition('a', 'b')
  a.send(b, 'control', 'into the void')
  until(() => !a.isUp(b, 'control') && !b.isUp(a, 'control'), NOTICED_MS)
  assert.equal(a.send(b, 'control', 'x'), 'down')
  run(10_000)
  simulation.heal('a', 'b')
  until(() => a.isUp(b) && b.isUp(a), 3000)
  a.send(b, 'control', 'after')
  run(2000)
  assert.deepEqual(
    b.heard.filter((line) => line.startsWith('frame')),
    ['frame a control after'],
  )
})

test('a one-way partition is noticed by both sides, whichever way', () => {
  for (const [from, to] of [
    ['a', 'b'],
    ['b', 'a'],
  ] as const) {
    const { simulation, a, b, until } = pairUp(`one way ${from}`)
    simulation.partition(from, to, { oneWay: true })
    until(() => !a.isUp(b, 'control') && !b.isUp(a, 'control'), 2 * NOTICED_MS)
    simulation.heal(from, to)
    until(() => a.isUp(b) && b.isUp(a), 3000)
  }
})

test('half open: a silently crashed peer is detected in time, and reconnects when it is back', () => {
  for (const gone of ['a', 'b'] as const) {
    const { a, b, until, run } = pairUp(`half open ${gone}`)
    const [lost, left] = gone === 'a' ? [a, b] : [b, a]
    lost.process.crash({ silent: true })
    const since = left.heard.length
    run(1000)
    assert.ok(left.isUp(lost), 'nothing shows yet')
    until(() => !left.isUp(lost, 'control') && !left.isUp(lost, 'bulk'), NOTICED_MS - 1000)
    lost.restart()
    until(() => a.isUp(b) && b.isUp(a), 300)
    assert.deepEqual(
      left.heard
        .slice(since)
        .map((line) => line.split(' ')[0] ?? '')
        .sort(),
      ['down', 'down', 'up', 'up'],
    )
  }
})

test('half open: a peer that restarts before detection replaces its old connections at once', () => {
  for (const gone of ['a', 'b'] as const) {
    const { a, b, until, run } = pairUp(`back early ${gone}`)
    const [lost, left] = gone === 'a' ? [a, b] : [b, a]
    lost.process.crash({ silent: true })
    run(5)
    const since = left.heard.length
    // A member asks the connected process for its mark, which resets a dead connection.
    left.onSecondProcess = () => void left.send(lost, 'control', 'are you there?')
    lost.restart()
    until(() => a.isUp(b) && b.isUp(a), 150)
    // The other side may hear the end of a connection before its beginning.
    const heard = left.heard.slice(since)
    for (const lane of ['control', 'bulk']) {
      const ofLane = heard.filter((line) => line.endsWith(lane)).map((line) => line.split(' ')[0] ?? '')
      assert.deepEqual(ofLane, ['down', 'up'])
    }
    left.send(lost, 'control', 'hello again')
    until(() => lost.frames.length === 1)
  }
})

test('a dial whose last handshake message is lost does not block the peer until the timeout', () => {
  const patient = { handshakeTimeoutMs: 10_000 }
  const cluster = createCluster('lost finish', ['a', 'b'], { a: patient, b: patient })
  const [a, b] = cluster.members as [Member, Member]
  // The first dial of each lane sends its hello, and then nothing that it sends arrives.
  let dials = 0
  a.wrap = (world) => ({
    ...world,
    network: {
      ...world.network,
      dial(address, options, done) {
        const isLost = dials++ < 2
        world.network.dial(address, options, (dialled) => {
          if (!dialled.ok || !isLost) return done(dialled)
          let writes = 0
          const connection = dialled.value
          const write = connection.write.bind(connection)
          connection.write = (bytes) => writes++ > 0 || write(bytes)
          return done(dialled)
        })
      },
    },
  })
  a.start()
  b.start()
  cluster.until(() => a.isUp(b) && b.isUp(a), 1_500)
  assert.ok(dials >= 2)
})

test('a restarted peer reconnects quickly, whatever the other side’s backoff', () => {
  for (const gone of ['a', 'b'] as const) {
    const patient = { redialMaxMs: 60_000 }
    const { a, b, until, run } = pairUp(`patience ${gone}`, { a: patient, b: patient })
    const lost = gone === 'a' ? a : b
    lost.process.crash({ silent: false })
    run(200_000)
    lost.restart()
    until(() => a.isUp(b) && b.isUp(a), 200)
  }
})

test('a peer that is down is redialled with capped exponential backoff and jitter', () => {
  const cluster = createCluster('seldom', ['a', 'b'])
  const [a] = cluster.members
  assert.ok(a !== undefined)
  a.start()
  const dials = (): number => a.links.stats().find(({ lane }) => lane === 'control')?.dials ?? 0
  cluster.run(1000)
  const first = dials()
  assert.ok(first >= 5 && first <= 10, `${first}`)
  cluster.run(60_000)
  const later = dials() - first
  assert.ok(later >= 60 && later <= 121, `${later}`)
})

/** The state of a receiver that checks numbered frames: none comes twice or out of order, and a session has no gap. */
type Watch = { up: boolean; isFresh: boolean; life: number; count: number }

/** Members send frames without pause, first under faults drawn from the seed and then without faults. */
function campaign(seed: number): string {
  const names = ['a', 'b', 'c']
  const cluster: Cluster = createCluster(seed, names, {}, { giveUpMs: 4000 })
  const { simulation, members } = cluster
  const draws = drawsOf(seed, 'campaign', 'links')
  let item = 0
  const pick = (below: number): number => draws.integer(item++, below)
  const counts = new Map<string, number>()
  const lives = new Map<Member, number>()

  const watch = (member: Member): void => {
    const seen = new Map<string, Watch>()
    const of = (from: MemberId, lane: Lane): Watch => {
      const key = `${from} ${lane}`
      const watched = seen.get(key) ?? { up: false, isFresh: true, life: 0, count: 0 }
      seen.set(key, watched)
      return watched
    }
    member.onSession = (what, peer, lane) => {
      const watched = of(peer, lane)
      assert.equal(watched.up, what === 'down', `seed ${seed}: ${member.name} hears "${what}" twice of ${peer} ${lane}`)
      watched.up = what === 'up'
      watched.isFresh = true
    }
    member.onFrame = (from, lane, frame) => {
      const view = new DataView(frame.buffer, frame.byteOffset)
      const [life, count] = [view.getUint32(0), view.getUint32(4)]
      const watched = of(from, lane)
      const where = `seed ${seed}: ${from} ${lane} to ${member.name}, life ${life}, frame ${count}`
      assert.ok(watched.up, `${where}: not up`)
      assert.ok(life >= watched.life, `${where}: a former life`)
      if (life === watched.life && watched.isFresh) assert.ok(count > watched.count, `${where}: after ${watched.count}`)
      if (!watched.isFresh) assert.deepEqual([life, count], [watched.life, watched.count + 1], where)
      seen.set(`${from} ${lane}`, { up: true, isFresh: false, life, count })
      // A lane is paused now and then.
      if (pick(40) === 0) {
        member.links.pause(from, lane)
        member.process.world.clock.setTimer(pick(200), () => member.links.resume(from, lane))
      }
    }
  }

  const talk = (member: Member): void => {
    const life = lives.get(member) ?? 0
    const { world } = member.process
    const beat = (): void => {
      for (const other of members) {
        if (other === member) continue
        for (const lane of ['control', 'bulk'] as const) {
          const key = `${member.name}>${other.name} ${lane} ${life}`
          const frame = new Uint8Array(8 + (lane === 'bulk' && pick(20) === 0 ? pick(200_000) : pick(500)))
          const view = new DataView(frame.buffer)
          const count = (counts.get(key) ?? 0) + 1
          view.setUint32(0, life)
          view.setUint32(4, count)
          if (member.links.send(other.id, lane, [frame]) === 'sent') counts.set(key, count)
        }
      }
      world.clock.setTimer(10 + pick(100), beat)
    }
    beat()
  }
  const begin = (member: Member): void => {
    lives.set(member, (lives.get(member) ?? 0) + 1)
    member.heard.length = 0
    watch(member)
    talk(member)
  }

  for (const member of members) {
    simulation.at(pick(50), () => {
      member.start()
      begin(member)
    })
  }
  const FAULTS_MS = 8000
  for (let at = 200; at < FAULTS_MS; at += 50 + pick(600)) {
    const [one, other] = [pick(3), 1 + pick(2)]
    const [first, second] = [members[one] as Member, members[(one + other) % 3] as Member]
    const forMs = pick(3000)
    const kind = pick(5)
    const seeded = pick(2)
    simulation.at(at, () => {
      switch (kind) {
        case 0:
          simulation.resetConnections(first.name, second.name)
          break
        case 1:
          simulation.partition(first.name, second.name, { oneWay: seeded === 0 })
          simulation.at(simulation.nowMs + forMs, () => simulation.heal(first.name, second.name))
          break
        case 2:
          simulation.partition(first.name, second.name, { mode: 'reset' })
          simulation.at(simulation.nowMs + forMs, () => simulation.heal(first.name, second.name))
          break
        default:
          if (!first.process.running) break
          first.process.crash({ silent: seeded === 0 })
          simulation.at(simulation.nowMs + forMs / 10, () => {
            first.restart()
            begin(first)
          })
      }
    })
  }
  cluster.run(FAULTS_MS + 3000)
  for (const one of names) for (const other of names) if (one < other) simulation.heal(one, other)
  const allUp = (): boolean => members.every((one) => members.every((other) => one === other || one.isUp(other)))
  cluster.until(allUp, 10_000)
  // The connections stay up, with frames on every lane.
  cluster.run(100)
  const frames = members.map((member) => member.frames.length)
  const heard = members.map((member) => member.heard.filter((line) => /^(up|down)/.test(line)).length)
  cluster.run(5000)
  assert.ok(allUp(), `seed ${seed}: it does not last`)
  for (const [i, member] of members.entries()) {
    assert.equal(
      member.heard.filter((line) => /^(up|down)/.test(line)).length,
      heard[i],
      `seed ${seed}: ${member.name}`,
    )
    assert.ok(member.frames.length > (frames[i] ?? 0), `seed ${seed}: ${member.name} hears nothing`)
    assert.deepEqual(member.refusals, [], `seed ${seed}`)
  }
  return simulation.traceHash()
}

const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? 12)
const FIRST_SEED = Number(process.env['SKEIN_SEED'] ?? 0)

test(`campaign: frames come once and in order under faults, and all is well after them (${SEEDS} seeds)`, () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) campaign(seed)
})

test('campaign: one seed gives one trace', () => {
  assert.equal(campaign(5), campaign(5))
})

test('peers connect at any latency, reconnect faster after a partition, and do not delay near peers', () => {
  const patient = { longestHandshakeMs: 60_000 }
  const cluster = createCluster('far', ['a', 'b', 'c'], { a: patient, b: patient, c: patient })
  const [a, b, c] = cluster.members as [Member, Member, Member]
  // An answer takes eight times as long as the first dials wait.
  const far = { ...LAN, minMs: 4_000, typicalMs: 4_000, tailMs: 4_000 }
  for (const [from, to] of [
    ['a', 'b'],
    ['b', 'a'],
    ['b', 'c'],
    ['c', 'b'],
  ] as const)
    cluster.simulation.link(from, to).profile = far
  for (const member of cluster.members) member.start()
  cluster.until(() => a.isUp(c) && c.isUp(a), 1_000)
  cluster.until(() => a.isUp(b) && b.isUp(a), 120_000)
  a.send(b, 'control', 'from afar')
  cluster.until(() => b.heard.includes('frame a control from afar'), 5_000)
  cluster.run(60_000)
  assert.ok(a.isUp(b) && b.isUp(a), 'the connection stays')
  cluster.simulation.resetConnections('a', 'b')
  cluster.until(() => !a.isUp(b) && !b.isUp(a), 10_000)
  cluster.until(() => a.isUp(b) && b.isUp(a), 40_000)
  assert.equal(a.heard.filter((line) => line.startsWith('down c')).length, 0)
})

test('a near peer that cannot dial is reached soon after any length of downtime', () => {
  const patient = { longestHandshakeMs: 60_000 }
  const { a, b, until, run } = pairUp('away', { a: patient, b: patient })
  b.routes.set('a', 'a:1')
  for (const awayMs of [300_000, 320_000, 340_000]) {
    b.process.crash({ silent: true })
    run(awayMs)
    assert.ok(!a.isUp(b, 'control'))
    b.restart()
    until(() => a.isUp(b) && b.isUp(a), 3_000)
  }
})
