/** Finds the state of every server in a list of spaces. */
import type { SpaceInfo } from '../../client/index.ts'

/** All members with their zones and health: the replicas of `default`, then the data servers. */
export function allServersIn(spaces: readonly SpaceInfo[]): SpaceInfo['replicas'] {
  const home = spaces.find(({ name }) => name === 'default')
  return [...(home?.replicas ?? []), ...(home?.dataServers ?? [])]
}
