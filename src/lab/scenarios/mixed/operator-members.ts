/** `skein member drain`, `member replace`, `member remove` and `space resize`: the commands that move replicas. */
import { drainServer, removeMember } from '../../../ops/members/index.ts'
import type { MemberId, SkeinError } from '../../../platform/base/index.ts'
import type { Member } from '../../../protocol/etcd/index.ts'
import type { SimCluster } from '../../cluster.ts'
import { addressOf } from '../../faults/membership-requests.ts'
import { drawsOf } from '../../sim/keyed-random.ts'
import { CHUNK } from '../s3-durability.ts'
import type { MixedOperator, OperatorStage } from './operator.ts'
import { eventually, hasCode } from './retry.ts'
import type { ClusterShape } from './shape.ts'

const NEW_SERVER = 'N1'
const MAX_DRAINED_MS = 2_000
const MIN_REPLICAS = 2
const MAX_REPLICAS = 4

/** Leaves room for three replicas without one server. */
const withSpareServer = (drawn: ClusterShape): ClusterShape => ({ ...drawn, servers: Math.max(4, drawn.servers) })

/** Whether faults, or another change of the members, explain a refusal. */
const isUnsafeNow = (error: SkeinError): false | 'race' =>
  hasCode(error, 'config-change-refused', 'unhealthy-cluster', 'not-enough-started', 'member-not-found') && 'race'

type NamedMember = { readonly name: string; readonly id: MemberId }

/** Draws a member for which `isEligible` holds. That is called until one is found. */
function drawMember(
  { stage, draw }: OperatorStage,
  isEligible: (member: NamedMember) => boolean = () => true,
): NamedMember | undefined {
  const members = stage.cluster.servers.flatMap(({ name, member, removed }) =>
    member?.id === undefined || member.isOut || removed ? [] : [{ name, id: member.id }],
  )
  const first = Math.floor(draw('member') * members.length)
  return [...members.slice(first), ...members.slice(0, first)].find(isEligible)
}

const membersOf = async ({ client }: OperatorStage): Promise<readonly Member[]> =>
  (await client.memberList({ linearizable: true })).members

/**
 * Reads the committed placement, not the listing by which the drain decided. It also wipes the server's blobs, so that
 * the object workload's reads and its durability check fail if any was still needed.
 */
function checkDrained(cluster: SimCluster, { name, id }: NamedMember, isAway: boolean): readonly string[] {
  const disk = cluster.servers.find(({ member }) => member?.id === id)?.process.disk
  for (const { path } of disk?.files() ?? []) if (CHUNK.test(path)) disk?.discard(path)
  const hosted = cluster.catalogue().filter(({ copies }) => copies.some(({ server }) => server === id))
  // The command has said that a server that is away keeps its replicas of available spaces.
  const unreported = hosted.filter(({ kind }) => !isAway || kind !== 'available').map((space) => space.name)
  if (cluster.hasBlobReplicas(id)) unreported.push('a placement group')
  return unreported.map((what) => `${name} still has a replica of ${what}`)
}

export const DRAIN: MixedOperator = {
  name: 'drain',
  shape: withSpareServer,
  start: (operator) => ({
    async act() {
      const { stage, draw, perform } = operator
      const member = drawMember(operator)
      if (member === undefined) return
      const { name, id } = member
      await perform({
        title: `drain ${name}`,
        run: async (process) => drainServer(process.world, process.client, id),
        allows: (error) => hasCode(error, 'member-not-found') && 'race',
        async checkDone(result) {
          if (result.type !== 'drained') return [`it gives up (${result.type}), although other servers have room`]
          return checkDrained(stage.cluster, member, result.isAway)
        },
      })
      await stage.simulation.sleep(draw('drained') * MAX_DRAINED_MS)
      await perform({
        title: `drain ${name} --undo`,
        isAuxiliary: true,
        steps: 1,
        run: async (process) => process.client.spaces.drain(id, { undo: true }),
        allows: (error) => hasCode(error, 'member-not-found', 'config-change-refused', 'invalid-request') && 'race',
      })
    },
  }),
}

export const REMOVE: MixedOperator = {
  name: 'remove',
  shape: (drawn) => ({ ...withSpareServer(drawn), mayJoin: true }),
  start: (operator) => ({
    async act() {
      const { stage, insist, perform, skip } = operator
      // The leader may not know yet that another member has just lost its disk.
      const member = drawMember(operator, ({ id }) => stage.budget.take(id))
      if (member === undefined) return skip('too many members have lost data')
      const { name, id } = member
      const isGone = async (): Promise<boolean> => (await membersOf(operator)).every((one) => one.id !== id)
      const result = await perform({
        title: `member remove ${name}`,
        steps: 1,
        run: async (process) => removeMember(process.world, process.client, id),
        allows: isUnsafeNow,
        tookEffect: async (_error, wasInterrupted) => wasInterrupted && insist(isGone),
        checkDone: async () => ((await eventually(stage, isGone)) ? [] : [`${name} is still a member`]),
      })
      if (result.type === 'refused' && !result.wasInterrupted && result.error.code !== 'member-not-found')
        stage.budget.giveBack(id)
    },
  }),
}

export const REPLACE: MixedOperator = {
  name: 'replace',
  shape: (drawn) => ({ ...drawn, mayJoin: true }),
  start: (operator) => ({
    async act() {
      const { stage, insist, perform, report } = operator
      const old = drawMember(operator)
      if (old === undefined) return
      const url = `http://${addressOf(NEW_SERVER)}`
      const announced = async (): Promise<readonly Member[]> =>
        (await membersOf(operator)).filter(({ peerUrls }) => peerUrls.includes(url))
      let isAdded = false
      const result = await perform({
        title: `member replace ${old.name} ${NEW_SERVER} ${addressOf(NEW_SERVER)}`,
        steps: 1,
        run: async (process) => process.client.memberAdd({ peerUrls: [url], replaces: old.id }),
        // A second run says that the first has added the member.
        allows: (error) =>
          hasCode(error, 'peer-url-exists', 'member-exists', 'too-many-learners') || isUnsafeNow(error),
        tookEffect: async () => (isAdded = (await insist(announced)).length > 0),
        checkUnharmed: async () => ((await insist(announced)).length > 1 ? ['two members have the new address'] : []),
      })
      isAdded ||= result.type === 'done'
      if (!isAdded) return
      const server = stage.cluster.join(NEW_SERVER)
      const hasJoined = async (): Promise<boolean> => {
        // As a service manager would, after a join that faults have failed.
        server.start()
        return server.member?.id !== undefined || server.removed || (await announced()).length === 0
      }
      if (!(await eventually(stage, hasJoined)))
        report(`terminates: ${NEW_SERVER} does not join in place of ${old.name}`)
    },
  }),
}

/** The replication factor that `resize` asks for in the run with this seed. */
export const resizeTargetOf = (seed: number): number =>
  MIN_REPLICAS + drawsOf(seed, 'operator resize', 'replicas').integer(0, MAX_REPLICAS - MIN_REPLICAS + 1)

export const RESIZE: MixedOperator = {
  name: 'resize',
  // `default` is on every home server.
  shape: (drawn) => ({ ...drawn, sharesDefault: false }),
  start: ({ stage, client, shared, workloads, pick, insist, perform }) => ({
    async act() {
      const names = [shared.name, ...workloads.flatMap(({ kind, name }) => (kind === 'bucket' ? [] : [name]))]
      const list = async () => insist(async () => client.spaces.list())
      // The shards of a sharded space are resized one by one.
      const candidates = (await list()).filter(
        (one) => one.name !== 'default' && names.includes(one.shard?.of ?? one.name),
      )
      if (candidates.length === 0) return
      const { name, shard } = pick('space', candidates)
      const replicas = resizeTargetOf(stage.seed)
      await perform({
        title: `space resize ${name} --replicas ${replicas}`,
        steps: 1,
        run: async (process) => process.client.spaces.resize(name, replicas),
        allows: (error) => (shard !== undefined && hasCode(error, 'space-unknown') ? 'race' : isUnsafeNow(error)),
        async checkDone() {
          const space = (await list()).find((one) => one.name === name)
          if (space === undefined) return shard === undefined ? [`${name} is gone`] : []
          return space.wanted === replicas ? [] : [`${name} wants ${space.wanted} replicas`]
        },
      })
    },
  }),
}
