/**
 * Clients and credentials of the fault injection page. Each client is pinned to one server, so it never fails over. The
 * strong space has its own users and the available space uses the cluster's, so credentials are kept per space.
 */
import { connectClient, type Client, type ClientOptions, type UserOptions } from '../../../src/client/index.ts'
import { BREAK_SPACES } from '../../../src/protocol/wire/index.ts'
import type { World } from '../../../src/platform/world/index.ts'

export type Kind = keyof typeof BREAK_SPACES

export interface Clients {
  /** The client of a space, pinned to one server. Do not cache it: a login replaces it. */
  of(address: string, kind: Kind): Client
  /** Authenticates to the strong or the available space. Rejects on a wrong password. */
  login(addresses: readonly string[], kind: Kind, user: UserOptions): Promise<void>
}

export function createClients(world: World): Clients {
  const users = new Map<Kind, UserOptions>()
  const clients = new Map<string, Client>()
  const optionsOf = (endpoints: readonly string[], kind: Kind, auth = users.get(kind)): ClientOptions => ({
    endpoints,
    dialLeaders: false,
    ...(auth !== undefined && { auth }),
    ...(kind === 'strong' && { metadata: { 'skein-space': BREAK_SPACES.strong } }),
  })
  return {
    of(address, kind) {
      const name = `${kind} ${address}`
      const client = clients.get(name) ?? connectClient(world, optionsOf([address], kind))
      clients.set(name, client)
      return client
    },
    async login(addresses, kind, user) {
      const trial = connectClient(world, optionsOf(addresses, kind, user))
      try {
        await trial.users.login(user.username, user.password)
      } finally {
        trial.close()
      }
      users.set(kind, user)
      for (const [name, client] of clients) {
        if (!name.startsWith(kind)) continue
        client.close()
        clients.delete(name)
      }
    },
  }
}
