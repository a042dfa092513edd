/**
 * Each space's failure margin (how many more servers it can lose) as this server sees it, including spaces with no
 * local replica.
 */
import type { MemberId } from '../../platform/base/index.ts'
import { isConnected } from '../member/index.ts'
import { failureMargin } from '../../protocol/wire/index.ts'
import type { SpacesContext } from './context.ts'

export type SpaceMargin = { readonly space: string; readonly margin: number }

export function spaceMargins({ member, home, served }: SpacesContext): readonly SpaceMargin[] {
  const marginOf = (space: string, needs: 'quorum' | 'one', servers: readonly MemberId[]): SpaceMargin => {
    const usable = servers.filter((server) => isConnected(member, server) && !served.isFull(server))
    return { space, margin: failureMargin(needs, servers.length, usable.length) }
  }
  return [
    marginOf('default', 'quorum', home.status().config.voters),
    ...home.spaces().map(({ name, kind, copies }) => {
      const servers = copies.flatMap(({ server, state }) => (state === 'joining' ? [] : [server]))
      return marginOf(name, kind === 'available' ? 'one' : 'quorum', servers)
    }),
  ]
}
