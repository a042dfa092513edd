/** Diagnoses members whose removal from the cluster is blocked. */
import type { SpaceInfo } from '../../client/index.ts'
import type { Commands } from './commands.ts'
import type { Finding } from './findings.ts'
import { isUp, type ServerProbe } from './cluster-state.ts'

const isOn = (id: bigint, { name, replicas }: SpaceInfo): boolean =>
  name !== 'default' && replicas.some(({ memberId }) => memberId === id)

/** The number of replicas still on the member. The object metadata space, if listed, counts as one. */
export const countReplicasOn = (id: bigint, spaces: readonly SpaceInfo[]): number =>
  spaces.filter((space) => isOn(id, space)).length

/**
 * Reports members whose removal is stuck until the operator acts. Other leaving members go once their replicas have
 * moved.
 */
export function examineLeaving(
  probes: readonly ServerProbe[],
  spaces: readonly SpaceInfo[],
  commands: Pick<Commands, 'line'>,
): readonly Finding[] {
  return probes.flatMap((server): readonly Finding[] => {
    const { id, name } = server
    if (id === undefined) return []
    const hosted = spaces.filter((space) => isOn(id, space))
    const leaderless = hosted.filter(({ kind, leader }) => kind !== 'available' && leader === undefined)
    const soleReplicas = isUp(server) ? [] : hosted.filter((space) => isWaitedFor(id, space))
    const common = { severity: 'warning', server: name } as const
    const evidence = [
      `its id is ${id.toString(16)}`,
      `${hosted.length} ${hosted.length === 1 ? 'replica is' : 'replicas are'} there`,
    ]
    const [first] = leaderless
    return [
      ...(server.leaves !== true || first === undefined
        ? []
        : [
            {
              ...common,
              code: 'leaving-without-majority',
              evidence,
              what: `${name} was replaced and cannot leave: most replicas of ${namesOf(leaderless)} are lost or cannot be reached.`,
              fix: `Start the servers that have them. If they are lost, back up the space and restore it: ${commands.line(`backup create ${first.name}.skein --space ${first.name} --serializable`)}`,
            },
          ]),
      ...(soleReplicas.length === 0
        ? []
        : [
            {
              ...common,
              code: 'leaving-with-writes',
              evidence,
              what: `${name} is being drained and does not answer. Only it may have some writes of ${namesOf(soleReplicas)}.`,
              fix: `Start it once more, and the others get them. If its disk is gone: ${commands.line(`member remove ${id.toString(16)} --disk-lost`)}`,
            },
          ]),
    ]
  })
}

/** A leaving replica of an available space may have unreplicated writes, so it is kept until its server returns. */
const isWaitedFor = (id: bigint, { kind, replicas }: SpaceInfo): boolean =>
  kind === 'available' && replicas.some(({ memberId, state }) => memberId === id && state === 'leaving')

const namesOf = (spaces: readonly SpaceInfo[]): string => spaces.map(({ name }) => name).join(', ')
