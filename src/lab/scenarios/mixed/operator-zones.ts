/**
 * `skein space lead`: leaders follow the sun through three zones. Whatever faults and other operators have done, each
 * space must keep its zone, and be led from there in the end.
 */
import type { Client, SpaceInfo } from '../../../client/index.ts'
import { zoneOf } from '../../sim-server.ts'
import { TOPOLOGIES } from '../../topologies.ts'
import { awaitStablePlacement } from '../stable-placement.ts'
import type { MixedOperator, OperatorStage } from './operator.ts'

const ZONES: readonly string[] = ['asia', 'europe', 'america']
/** A replica's move, and the cooldown of 60 election timeouts after a leader transfer that a fault has failed. */
const RETURN_MS = 60_000 + 60 * TOPOLOGIES.lan.electionTimeoutMs
const POLL_MS = 500

/** A space's zone is the last acknowledged one, or that of an interrupted command, whose request may arrive late. */
type Model = { acknowledged: string | undefined; readonly interrupted: Set<string | undefined> }

export const LEAD: MixedOperator = {
  name: 'zones',
  rounds: 3,
  server: { zones: ZONES },
  // `default` has no leader zone.
  shape: (drawn) => ({ ...drawn, sharesDefault: false }),
  start(operator) {
    const { stage, client, shared, workloads, pick, insist } = operator
    const models = new Map<string, Model>()
    const names = [
      shared.name,
      ...workloads.flatMap(({ kind, name }) => (kind === 'strong' || kind === 'sharded' ? name : [])),
    ]
    return {
      async act(round) {
        const wanted = round === 1 ? shared.name : pick('space', names)
        const groups = (await insist(async () => client.spaces.list())).filter(
          ({ name, shard }) => (shard?.of ?? name) === wanted,
        )
        if (groups.length === 0) return
        const space = pick('shard', groups)
        // A child shard may have its parent's zone.
        const model = models.get(space.name) ?? { acknowledged: space.leadZone, interrupted: new Set() }
        models.set(space.name, model)
        await lead(operator, space, model)
      },
      async settle() {
        // This ends drains, which may keep a space from its zone. The scenario reports what it finds.
        const { cluster, simulation } = stage
        await insist(async () => awaitStablePlacement(client, async (ms) => simulation.sleep(ms), { cluster }))
        for (const [name, model] of models) await checkLeader(operator, name, model)
      },
    }
  },
}

/** Sets the zone of a replica, if possible one that makes the leader move. */
async function lead(operator: OperatorStage, { name, replicas, leader }: SpaceInfo, model: Model): Promise<void> {
  const { pick, perform } = operator
  const leaderZone = zoneOfMember(operator, leader)
  const others = replicas
    .flatMap(({ memberId }) => zoneOfMember(operator, memberId) ?? [])
    .filter((one) => one !== leaderZone)
  const zone = pick('zone', others.length > 0 ? others : ZONES)
  const result = await perform({
    title: `space lead ${name} --zone ${zone}`,
    steps: 1,
    run: async ({ client }) => client.spaces.lead(name, zone),
    allows({ code, message }) {
      // The replica may have moved since.
      return code === 'invalid-request' && message.includes('no replica') && 'race'
    },
    checkDone: async ({ leadZone }) => (leadZone === zone ? [] : [`it reports the zone ${leadZone}`]),
  })
  if (result.type === 'done') model.acknowledged = zone
  if (result.wasInterrupted) model.interrupted.add(zone)
}

/** The simulator's own knowledge, not the zone that the server has announced. */
function zoneOfMember({ stage }: OperatorStage, id: bigint | undefined): string | undefined {
  const server = stage.cluster.servers.find(({ member }) => id !== undefined && member?.id === id)
  return server && zoneOf(server.name, ZONES)
}

async function checkLeader(operator: OperatorStage, name: string, model: Model): Promise<void> {
  const {
    stage: { simulation },
    client,
    insist,
    report,
    count,
  } = operator
  for (const endMs = simulation.nowMs + RETURN_MS; ; await simulation.sleep(POLL_MS)) {
    const space = (await insist(async () => client.spaces.list())).find((one) => one.name === name)
    if (space === undefined) return report(`outcome: ${name} is gone`)
    const { leadZone, leader, replicas } = space
    if (leadZone !== model.acknowledged && !model.interrupted.has(leadZone))
      return report(`outcome: the leader zone of ${name} is ${leadZone}, not ${model.acknowledged}`)
    if (leadZone === undefined) return undefined
    if (zoneOfMember(operator, leader) === leadZone) return count('ledInZone')
    if (!(await canReturn(operator, space))) return count('emptyZones')
    if (simulation.nowMs < endMs) continue
    const places = replicas.map((replica) => `${replica.name} in ${replica.zone}`).join(', ')
    return report(
      `leader-zone: ${name} is led from ${zoneOfMember(operator, leader)}, not ${leadZone}, and has ${places}`,
    )
  }
}

/** Whether a server in the space's zone has a replica, or must get one. */
async function canReturn(operator: OperatorStage, { leadZone, replicas }: SpaceInfo): Promise<boolean> {
  const { client, mix, insist } = operator
  if (replicas.some(({ memberId }) => zoneOfMember(operator, memberId) === leadZone)) return true
  // That operator moves replicas by hand, and those are not moved back for an hour.
  if (mix.operators.includes('scaling')) return false
  const { members } = await insist(async () => client.memberList({ linearizable: true }))
  const replaced = new Set(members.map(({ replaces }) => replaces))
  return members.some(({ id }) => !replaced.has(id) && zoneOfMember(operator, id) === leadZone)
}

/**
 * Call this before a backup, and its result after the restore into a cluster with the same zones. A space that had a
 * leader zone must have one again, unless the restore has warned that it has no replica there.
 */
export function expectLeaderZones({
  stage,
  insist,
  report,
  count,
}: OperatorStage): (restored: Client, printed: readonly string[]) => Promise<void> {
  const zoned = stage.cluster.catalogue().flatMap(({ name, leadZone }) => (leadZone === undefined ? [] : name))
  return async (restored, printed) => {
    if (zoned.length === 0) return
    for (const { name, shard, leadZone } of await insist(async () => restored.spaces.list())) {
      // Restored shards have other names.
      if (shard !== undefined || !zoned.includes(name)) continue
      if (leadZone !== undefined) count('leaderZones')
      else if (!printed.some((line) => line.includes(`no replica of ${name} is in the zone`)))
        report(`outcome: the restored space ${name} has lost its leader zone`)
    }
  }
}
