/** When an empty directory may take a member's place by itself, in random clusters. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../client/index.ts'
import { checkCases, type Dice } from '../../platform/base/cases.testkit.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import { replaceNamesake } from './replace-lost-disk.ts'

const [FORMER, SUCCESSOR, PEERS] = [1n, 2n, [3n, 4n]] as const
const OWN_URL = 'http://new:1'

function drawCluster(dice: Dice) {
  const former = dice.chance(0.9) ? 'listed' : dice.pick('leaving', 'gone')
  // An earlier attempt of this server has announced it, or one that the platform has discarded has started.
  const successor = dice.pick('none', 'none', 'announced', former === 'listed' ? 'discarded' : 'none')
  const holders = [FORMER, ...PEERS, ...(successor === 'discarded' ? [SUCCESSOR] : [])]
  const spaces = dice.subset(['default', 'crdts', OBJECT_METADATA_SPACE], 0.7).map((name) => ({
    name,
    kind: name === 'crdts' ? 'available' : 'strong',
    leader: PEERS[0],
    replicas: dice.subset(holders, 0.8).map((memberId) => {
      const isLost = memberId === FORMER || memberId === SUCCESSOR
      const isJoining = memberId !== FORMER && dice.chance(memberId === SUCCESSOR ? 0.8 : 0.15)
      return { memberId, state: isJoining ? 'joining' : 'active', isAway: isLost ? dice.chance(0.5) : dice.chance(0.2) }
    }),
  }))
  const running = dice.subset([FORMER, SUCCESSOR], 0.15)
  const files = dice.pick([], [], [{ lostBytes: 5 }], [{ lostBytes: 5 }, { lostBytes: 0 }])
  return { former, successor, spaces, running, files }
}

type Cluster = ReturnType<typeof drawCluster>

function clientOf({ former, successor, spaces, running, files }: Cluster, changes: string[]): Client {
  const announced = { name: '', unstarted: true, peerUrls: [OWN_URL] }
  const members = [
    ...PEERS.map((id) => ({ id, name: `peer-${id}`, peerUrls: [] })),
    ...(former === 'gone' ? [] : [{ id: FORMER, name: 'self', peerUrls: [], leaves: former === 'leaving' }]),
    ...(successor === 'none'
      ? []
      : [
          {
            id: SUCCESSOR,
            name: 'self',
            peerUrls: [],
            joining: true,
            replaces: FORMER,
            ...(successor === 'announced' && announced),
          },
        ]),
  ]
  return {
    memberList: async () => ({ members }),
    memberAdd: async ({ replaces }: { replaces: bigint }) => (changes.push(`replace ${replaces}`), {}),
    memberRemove: async (id: bigint) => void changes.push(`remove ${id}`),
    buckets: { check: async () => ({ files }) },
    spaces: {
      list: async () => spaces,
      drain: async (id?: bigint) => (id === undefined ? { spaces } : void changes.push(`give up ${id}`)),
      async checkDiskLost(id: bigint) {
        if (running.some((one) => one === id)) throw new SkeinError(failure('invalid-request', 'it is running'))
      },
    },
  } as unknown as Client
}

/** The changes to the cluster, and then the code of the refusal, if any. */
function expectedOf({ former, successor, spaces, running, files }: Cluster): readonly string[] {
  const isAnnounced = successor === 'announced'
  if (former !== 'listed') return isAnnounced ? [] : ['member-removed']
  const hostedBy = (id: bigint) => spaces.filter(({ replicas }) => replicas.some(({ memberId }) => memberId === id))
  const othersOf = (id: bigint) =>
    hostedBy(id).map(({ replicas }) => replicas.filter(({ memberId, state }) => memberId !== id && state === 'active'))
  const isIndispensable = (id: bigint): boolean => othersOf(id).some((others) => others.every(({ isAway }) => isAway))
  const changes: string[] = []
  if (successor === 'discarded' && running.includes(SUCCESSOR)) return ['config-change-refused']
  if (successor === 'discarded' && !isIndispensable(SUCCESSOR))
    changes.push(`give up ${SUCCESSOR}`, `remove ${SUCCESSOR}`)

  const hadOnlyReplica = othersOf(FORMER).some((others) => others.length === 0)
  if (hadOnlyReplica && !isAnnounced) return [...changes, 'wrong-instance']
  const hostsObjects = hostedBy(FORMER).some(({ name }) => name === OBJECT_METADATA_SPACE)
  const mayLoseData = isIndispensable(FORMER) || (hostsObjects && files.some(({ lostBytes }) => lostBytes === 0))
  if (running.includes(FORMER) || (mayLoseData && !isAnnounced)) return [...changes, 'config-change-refused']
  if (!isAnnounced) changes.push(`replace ${FORMER}`)
  if (!hadOnlyReplica && hostedBy(FORMER).some(({ kind }) => kind === 'available')) changes.push(`give up ${FORMER}`)
  return changes
}

test('a member is replaced only if it is gone, and reachable servers have all its data', async () => {
  const reaches = ['member-removed', 'wrong-instance', 'config-change-refused', 'replace 1', 'give up 1', 'remove 2']
  await checkCases({ word: 'replace-lost-disk.test', count: 600, reaches }, async (dice, reach) => {
    const cluster = drawCluster(dice)
    const changes: string[] = []
    await replaceNamesake(clientOf(cluster, changes), 'self', OWN_URL).catch(({ code }: SkeinError) =>
      changes.push(code),
    )
    assert.deepEqual(changes, expectedOf(cluster))
    for (const change of changes) reach(change)
  })
})
