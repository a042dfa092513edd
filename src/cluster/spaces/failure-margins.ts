/**
 * Each space's failure margin (how many more servers it can lose) as this server sees it, including spaces with no
 * local replica.
 */
import type { MemberId } from '../../platform/base/index.ts'
import { isConnected, type DependentSpace } from '../member/index.ts'
import { failureMargin } from '../../protocol/wire/index.ts'
import type { SpacesContext } from './context.ts'

export type SpaceMargin = { readonly space: string; readonly margin: number }

type Replicas = {
  readonly space: string
  readonly needs: 'quorum' | 'one'
  readonly count: number
  readonly usable: readonly MemberId[]
}

function replicasOfSpaces({ member, home, served }: SpacesContext): readonly Replicas[] {
  const replicasOf = (space: string, needs: Replicas['needs'], servers: readonly MemberId[]): Replicas => {
    const usable = servers.filter((server) => isConnected(member, server) && !served.isFull(server))
    return { space, needs, count: servers.length, usable }
  }
  return [
    replicasOf('default', 'quorum', home.status().config.voters),
    ...home.spaces().map(({ name, kind, copies }) => {
      const servers = copies.flatMap(({ server, state }) => (state === 'joining' ? [] : [server]))
      return replicasOf(name, kind === 'available' ? 'one' : 'quorum', servers)
    }),
  ]
}

export function spaceMargins(context: SpacesContext): readonly SpaceMargin[] {
  return replicasOfSpaces(context).map(({ space, needs, count, usable }) => ({
    space,
    margin: failureMargin(needs, count, usable.length),
  }))
}

/** The spaces that become unavailable without this server and the peers that are stopping. None for a single server. */
export function dependentSpaces(context: SpacesContext): readonly DependentSpace[] {
  const { self, gracefulShutdown, directory } = context.member
  if (directory.known.length === 0) return []
  return replicasOfSpaces(context).flatMap(({ space, needs, count, usable }) => {
    const staying = usable.filter((server) => server !== self && !gracefulShutdown.isStopping(server))
    const worksWith = (replicas: number): boolean => failureMargin(needs, count, replicas) >= 0
    const isDependent = usable.includes(self) && worksWith(usable.length) && !worksWith(staying.length)
    return isDependent ? [{ space, isAvoidable: worksWith(count - 1) }] : []
  })
}
