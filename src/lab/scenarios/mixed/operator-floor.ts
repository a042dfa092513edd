/**
 * Upgrades a cluster of an early release under load: all servers lose power, and return with the floor. They crash again
 * while the level rises, and one may stay down until it has risen. The workloads check that nothing is lost.
 */
import { FLOOR_LEVEL, RELEASED } from '../../../platform/base/index.ts'
import type { SimServer } from '../../cluster.ts'
import { drawsOf } from '../../sim/keyed-random.ts'
import { spaceOf, type MixedOperator, type OperatorStage } from './operator.ts'
import { eventually } from './retry.ts'

/** The first release had no spaces. */
const RELEASES = RELEASED.filter(({ level }) => level > 0 && level < FLOOR_LEVEL)
const KEY = 'floor/risen'
const ABSENCE_CHANCE = 0.5
const MAX_CRASHES = 3
const POLL_MS = 1
/** About the time in which a new leader commits and applies the raise. */
const RISE_MS = 15
const MAX_ELECTION_MS = 2_000

const hasFloor = ({ running }: SimServer): boolean => (running?.status().level ?? 0) >= FLOOR_LEVEL

export const FLOOR: MixedOperator = {
  name: 'floor',
  // Today's servers only pretend to be below the floor, and would change members in ways that those levels lack.
  excludes: ['upgrade', 'replace', 'remove', 'scaling', 'doctor'],
  shape(drawn, seed) {
    const release = RELEASES[drawsOf(seed, 'mix', 'floor').integer(0, RELEASES.length)]?.version ?? ''
    return { ...drawn, release, dataServers: 0 }
  },
  start: (operator) => ({
    async act(round) {
      const { stage, shared, perform } = operator
      const absent = round === 1 ? await upgradeAll(operator) : undefined
      const written = perform({
        title: 'put',
        steps: 1,
        run: async ({ client }) => spaceOf(client, shared.name).put(KEY, ''),
        allows: ({ code }) => code === 'quota-exceeded' && 'race',
      })
      if (absent !== undefined && (await eventually(stage, () => stage.cluster.servers.some(hasFloor))))
        operator.count('rises without a member')
      absent?.start()
      await written
    },
    async settle() {
      const { stage, report } = operator
      const hasRisen = (): boolean => stage.cluster.servers.every((server) => server.removed || hasFloor(server))
      if (!(await eventually(stage, hasRisen))) report('terminates: the cluster has not risen to the floor')
    },
  }),
}

/** Returns the server that it has left down, if any. A server that a fault keeps down upgrades when it starts. */
async function upgradeAll({ stage, draw, pick, count }: OperatorStage): Promise<SimServer | undefined> {
  const { simulation, cluster } = stage
  const restart = (server: SimServer): void => {
    server.crash({ keepWrites: draw('keeps writes') < 0.5, silent: false })
    server.start()
  }
  const running = cluster.servers.filter(({ up }) => up)
  const absent = running.length > 0 && draw('absence') < ABSENCE_CHANCE ? pick('absent', running) : undefined
  for (const server of cluster.servers) server.configure?.(() => ({ floorLevel: undefined }))
  absent?.crash({ keepWrites: false, silent: false })
  for (const server of running) if (server !== absent) restart(server)

  const endMs = simulation.nowMs + MAX_ELECTION_MS
  let crashes = Math.floor(draw('crashes') * (MAX_CRASHES + 1))
  for (; crashes > 0 && simulation.nowMs < endMs; await simulation.sleep(POLL_MS)) {
    const leader = cluster.leader()
    if (leader === undefined) continue
    await simulation.sleep(draw('moment') * RISE_MS)
    const victim = draw('victim') < 0.5 ? leader : pick('victim', running.length > 0 ? running : [leader])
    if (!cluster.servers.every((server) => !server.up || hasFloor(server))) count('crashes during the rise')
    if (victim.up) restart(victim)
    crashes--
  }
  return absent
}
