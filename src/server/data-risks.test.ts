/** Which servers the guards of a stop and of a backfill count on, and that they overlook no data, in random clusters. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { riskOf, type ReplicaSet } from '../cluster/placement/index.ts'
import type { ReplicaView } from '../cluster/spaces/index.ts'
import { BLOBS_NAME } from '../objects/placement-groups/index.ts'
import { checkCases, type Dice } from '../platform/base/cases.testkit.ts'
import { memberId, type MemberId } from '../platform/base/index.ts'
import { OBJECT_METADATA_SPACE } from '../protocol/wire/index.ts'
import { createDataRisks, dependentsIn, type DataRisk } from './data-risks.ts'

const SELF = memberId(1n)
const word = 'data-risks'

function drawCluster(dice: Dice) {
  const servers = dice.list(2, 5, (i) => memberId(BigInt(i + 1)))
  const some = (share: number): ((server: MemberId) => boolean) => {
    const chosen = dice.subset(servers, share)
    return (server) => chosen.includes(server)
  }
  const drawSet = (name: string, kind: ReplicaSet['kind'], group?: number): ReplicaSet => {
    const complete = dice.subset(servers, 0.75)
    const joining = dice.subset(servers.filter((server) => !complete.includes(server)))
    return { name, kind, group, wanted: dice.pick(1, 3, 3), complete, joining, leaving: [] }
  }
  const hasObjects = dice.chance(0.7)
  const names = ['default', 'other', ...(hasObjects ? [OBJECT_METADATA_SPACE] : [])]
  const spaces = names.map((name) => drawSet(name, name === 'other' ? 'available' : 'strong'))
  const view: ReplicaView = {
    spaces,
    eligible: servers,
    isAlone: dice.chance(0.05),
    awaitsVoters: dice.chance(0.05),
    isUp: some(0.85),
    isFull: some(0.05),
    isStopping: some(0.15),
    isNewcomer: some(0.2),
    isReplaced: some(0.15),
    downNames: () => [],
  }
  const groups = dice.chance(0.8) ? [0, 1, 2].map((group) => drawSet(BLOBS_NAME, 'blobs', group)) : undefined
  const lagging = dice.subset([0, 1, 2], 0.3)
  const risks = createDataRisks(SELF, () => view, { list: () => groups, lagging: () => lagging })
  return { view, groups, lagging, risks }
}

type Cluster = ReturnType<typeof drawCluster>

/** Placement groups that cannot be read must hold a deploy up, as one entry. */
function checkAll(
  { view, groups }: Cluster,
  found: readonly DataRisk[],
  eligible: readonly MemberId[],
  isAbsent: (server: MemberId) => boolean,
  isLagging: (set: ReplicaSet) => boolean = () => false,
): void {
  const expected = (set: ReplicaSet): DataRisk => {
    const risk = riskOf(set, { ...view, eligible }, isAbsent)
    const repair = risk.repair === 'complete' && isLagging(set) ? 'copying' : risk.repair
    return { ...risk, repair, name: set.name, group: set.group, kind: set.kind, isHosted: set.complete.includes(SELF) }
  }
  const spaces = view.spaces.map(expected)
  const blobs = found.slice(spaces.length)
  assert.deepEqual(found.slice(0, spaces.length), spaces)
  const metadata = spaces.find(({ name }) => name === OBJECT_METADATA_SPACE)
  if (metadata === undefined) return assert.deepEqual(blobs, [])
  if (metadata.isServing && groups !== undefined) return assert.deepEqual(blobs, groups.map(expected))
  const stuck = metadata.repair === 'no-source' ? 'no-source' : 'no-quorum'
  const unknown = metadata.isServing
    ? { loses: 'redundancy', canSpare: eligible.length >= 3, repair: 'waiting', canMove: true }
    : { loses: undefined, repair: stuck, canMove: metadata.canMove }
  return assert.deepEqual(blobs, [{ ...blobs[0], kind: 'blobs', isHosted: true, isMoving: false, ...unknown }])
}

test('a stop counts on no newcomer, and on no peer that is stopping too', async () => {
  await checkCases({ word, count: 500 }, (dice) => {
    const cluster = drawCluster(dice)
    const { view } = cluster
    const found = cluster.risks.withoutSelf()
    if (view.isAlone || view.isNewcomer(SELF)) return assert.deepEqual(found, [])
    const eligible = view.eligible.filter((server) => !(view.isNewcomer(server) && !view.isUp(server)))
    checkAll(
      cluster,
      found,
      eligible,
      (server) => server === SELF || view.isStopping(server) || view.isNewcomer(server),
    )

    const atRisk = found.filter(({ isHosted, loses }) => isHosted && loses !== undefined)
    return assert.deepEqual(
      dependentsIn(found).map(({ space, loses, isAvoidable }) => [space, loses, isAvoidable].join()),
      [...new Set(atRisk.map(({ name, loses, canSpare }) => [name, loses, canSpare].join()))],
    )
  })
})

test('a newcomer waits for its blobs and its vote, and a voter for no newcomer', async () => {
  await checkCases({ word, count: 500 }, (dice) => {
    const cluster = drawCluster(dice)
    const { view, lagging } = cluster
    const found = cluster.risks.withoutReplaced()
    const awaitsVote = view.awaitsVoters || view.isNewcomer(SELF)
    const data = awaitsVote ? found.slice(0, -1) : found
    if (awaitsVote) assert.deepEqual([found.at(-1)?.repair, found.at(-1)?.kind], ['no-vote', 'strong'])
    if (view.awaitsVoters) return assert.deepEqual(data, [])
    if (awaitsVote)
      return checkAll(cluster, data, view.eligible, view.isReplaced, ({ group }) => lagging.includes(Number(group)))
    const voters = view.eligible.filter((server) => !view.isNewcomer(server))
    return checkAll(cluster, data, voters, (server) => view.isReplaced(server) || !voters.includes(server))
  })
})
