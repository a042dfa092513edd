/** Whom a server asks for their cluster, and what it does about their responses, in random situations. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { clusterId, type MemberId } from '../../../platform/base/index.ts'
import type { MemberState } from '../member.ts'
import { PeerDiscovery } from './discovery.ts'
import { memberIdOf } from './identity.ts'

const CLUSTER = clusterId(1n)
const word = 'members/discovery'

function drawPeer(dice: Dice, name: string, mayBeFounder: boolean) {
  const isFounder = mayBeFounder && dice.chance(0.6)
  const isRemoved = isFounder && dice.chance(0.15)
  const isMember = !isRemoved && (isFounder || dice.chance(0.3))
  const isUp = isMember && dice.chance(0.5)
  const listedIn = dice.pick('cluster', 'cluster', 'join', 'neither')
  // The option `cluster` overrides the address at which a founder began.
  const foundedAt = listedIn === 'cluster' && dice.chance(0.3) ? `old-${name}:1` : `${name}:1`
  const role = isFounder ? 'voter' : dice.pick('voter', 'data', 'optional')
  const isMissing = isFounder && !isRemoved && !isUp && dice.chance(0.6)
  const id = memberIdOf(CLUSTER, name)
  return { name, id, address: `${name}:1`, foundedAt, listedIn, role, isFounder, isRemoved, isMember, isUp, isMissing }
}

function drawServer(dice: Dice) {
  const joined = dice.chance(0.25)
  const peers = dice.list(1, 3, (i) => drawPeer(dice, `peer-${i}`, !joined))
  const appliedIndex = dice.pick(0, 1, 3)
  const status = { revision: dice.pick(1, 1, 2), appliedIndex, lastIndex: appliedIndex + dice.pick(0, 0, 1, 2) }
  const it = {
    joined,
    peers,
    status,
    foundsByMajority: dice.chance(0.2),
    isEmbedded: dice.chance(0.3),
    awaitsFounders: dice.pick(true, true, true, false),
  }
  const effects: string[] = []
  const self = { name: 'self', id: memberIdOf(CLUSTER, 'self'), address: 'self:1' }
  const members = peers.filter(({ isMember }) => isMember)
  const peerOf = (id: MemberId) => peers.find((peer) => peer.id === id)
  const member = {
    self: self.id,
    isLeaving: false,
    settings: {
      ...self,
      join: [self, ...peers.filter(({ listedIn }) => listedIn === 'join')].map(({ address }) => address),
    },
    options: { ...it, cluster: [self, ...peers.filter(({ listedIn }) => listedIn === 'cluster')] },
    homeReplica: () => ({ status: () => status, auth: { revision: 1 }, spaces: () => [] }),
    links: { isUp: (id: MemberId) => peerOf(id)?.isUp === true },
    identity: {
      current: {
        joined,
        awaitsFounders: it.awaitsFounders,
        cluster: CLUSTER,
        bootstrap: [
          self,
          ...peers.flatMap(({ isFounder, id, name, foundedAt }) => (isFounder ? { id, name, address: foundedAt } : [])),
        ],
        peers: new Set(members.filter(({ isMissing }) => !isMissing).map(({ id }) => id)),
      },
      change: (change: object, saved: () => void) => (effects.push(Object.keys(change).join()), saved()),
    },
    directory: {
      own: self,
      peers: members.map(({ id }) => id),
      names: new Map([self, ...members].map(({ id, name }) => [id, name])),
      homeServers: () => members.filter(({ role }) => role !== 'data'),
      hasDataServers: () => members.some(({ role }) => role === 'data'),
      knows: (id: MemberId) => id === self.id || peerOf(id)?.isMember === true || peerOf(id)?.isRemoved === true,
      isRemoved: (id: MemberId) => peerOf(id)?.isRemoved,
      isOptional: (id: MemberId) => peerOf(id)?.role === 'optional',
      roleOf: (id: MemberId) => peerOf(id)?.role,
      lastAddressOf: (id: MemberId) => peerOf(id)?.address,
      admitGuest: () => effects.push('guest'),
      learnAddresses: () => effects.push('address'),
    },
    world: { diagnostics: { log() {} }, endOfTurn() {} },
    onEvent: ({ type }: { type: string }) => effects.push(type),
  }
  const isBlankFounder = !joined && it.awaitsFounders && status.revision === 1
  const isWaiting = isBlankFounder && status.lastIndex <= 1 && peers.some(({ isFounder, isUp }) => isFounder && !isUp)
  const facts = {
    isBlankFounder,
    isWaiting,
    isUnconfirmed: it.isEmbedded && !joined && it.awaitsFounders,
    isAlone: members.length === 0,
  }
  const discovery = new PeerDiscovery(() => member as unknown as MemberState)
  for (const { id, isUp } of peers) if (isUp) discovery.onConnected(id)
  return { ...it, ...facts, effects, discovery }
}

test('a server that may be a second cluster asks its peers before it is ready, and meets them all before it votes', async () => {
  await checkCases({ word, count: 800 }, (dice) => {
    const { discovery, peers, joined, isWaiting, foundsByMajority, isUnconfirmed, isAlone } = drawServer(dice)
    const missesFounder = peers.some(({ isMissing }) => isMissing)
    const mustAsk = missesFounder || isAlone || isUnconfirmed
    const added = peers.filter((peer) => !joined && peer.listedIn === 'cluster' && !peer.isMember && !peer.isRemoved)
    const isCutOff = peers.some(({ isMember, isUp, role }) => isMember && !isUp && role === 'voter')
    const asked = peers
      .filter((peer) => peer.listedIn !== 'neither' || (isUnconfirmed ? peer.isFounder : peer.isMissing))
      .filter(({ isUp }) => isUnconfirmed || (!isUp && (mustAsk || isCutOff || added.length > 0)))
    assert.deepEqual(
      discovery.notJoined(),
      added.map(({ name }) => name),
    )
    assert.deepEqual(
      discovery.addresses().toSorted(),
      asked.map(({ address }) => address),
    )
    assert.equal(discovery.problem() !== undefined, mustAsk || isWaiting)
    assert.equal(discovery.mayVote(), !isWaiting)
    discovery.onAsked([])
    const mayVote = !isWaiting || foundsByMajority
    assert.deepEqual([discovery.problem() === undefined, discovery.mayVote()], [mayVote, mayVote])
    const admits = (message: object): boolean => discovery.admits({ type: 'raft', messages: [{ message }] } as never)
    assert.equal(admits({ type: 'vote', lastIndex: 1 }), mayVote)
    assert.ok(admits(dice.pick({ type: 'vote', lastIndex: 2 }, { type: 'append' })))
    assert.ok(discovery.mayVote())
  })
})

function checkResponses(dice: Dice, reach: Reach): void {
  const { discovery, peers, status, effects, isBlankFounder, isAlone, ...drawn } = drawServer(dice)
  const isWaiting = drawn.isWaiting && !drawn.foundsByMajority
  // The first entry only lists the founders. A later one may be a write, until it is applied.
  const mayHaveWrites = !isBlankFounder || (status.lastIndex > status.appliedIndex && status.lastIndex > 1)
  const [problems, warned] = [new Set<string>(), new Set<string>()]
  discovery.onAsked([])
  for (let responses = 0; responses < 6; responses++) {
    const { id, address, isUp, isMember, isRemoved } = dice.pick(...peers)
    const [kind, hasSameKey, appliedIndex] = [
      dice.pick('silent', 'ours', 'other', 'other'),
      dice.chance(0.7),
      dice.pick(0, 1, 2),
    ]
    const server = { clusterId: kind === 'ours' ? CLUSTER : 2n, memberId: id, appliedIndex, hasSameKey }
    discovery.onResponse(address, kind === 'silent' ? undefined : server)

    const hasElected = kind === 'other' && appliedIndex === 2
    if (hasElected && !mayHaveWrites) {
      reach('stops')
      return assert.deepEqual([effects, discovery.addresses()], [['isAbandoned', 'removed'], []])
    }
    const isFound = kind === 'ours' && hasSameKey && !isUp
    const isOutdated = isFound && isAlone && !isMember && !isRemoved
    const expected = { guest: isOutdated, address: isFound, warning: kind === 'other' && !warned.has(address) }
    assert.deepEqual(
      effects.splice(0),
      Object.entries(expected).flatMap(([effect, occurs]) => (occurs ? effect : [])),
    )
    if (kind === 'other') warned.add(address)
    if (isOutdated) reach('outdated')
    problems[isOutdated ? 'add' : 'delete'](address)
    const stillAsked = dice.subset(peers, 0.9).map((peer) => peer.address)
    discovery.onAsked(stillAsked)
    for (const one of problems) if (!stillAsked.includes(one)) problems.delete(one)
    assert.equal(discovery.problem() !== undefined, problems.size > 0 || isWaiting)
    assert.equal(discovery.mayVote(), !isWaiting)
  }
  return undefined
}

test('only an empty founder stops for another cluster, and a server is unready while the evidence lasts', async () => {
  await checkCases({ word, count: 600, reaches: ['stops', 'outdated'] }, checkResponses)
})
