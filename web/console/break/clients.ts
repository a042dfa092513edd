/** Clients and credentials of the fault injection page. Each client is pinned to one server, so it never fails over. */
import { connectClient, type Client, type ClientOptions, type UserOptions } from '../../../src/client/index.ts'
import { BREAK_SPACES } from '../../../src/protocol/wire/index.ts'
import type { World } from '../../../src/platform/world/index.ts'

export type Kind = keyof typeof BREAK_SPACES

export interface Clients {
  /** The client of a space, pinned to one server. Do not cache it: a login replaces it. */
  of(address: string, kind: Kind): Client
  /** Authenticates to the cluster, whose users cover both spaces. Rejects on a wrong password. */
  login(addresses: readonly string[], user: UserOptions): Promise<void>
}

export function createClients(world: World): Clients {
  let credentials: UserOptions | undefined
  const clients = new Map<string, Client>()
  const optionsOf = (endpoints: readonly string[], kind: Kind, auth = credentials): ClientOptions => ({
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
    async login(addresses, user) {
      const trial = connectClient(world, optionsOf(addresses, 'available', user))
      try {
        await trial.users.login(user.username, user.password)
      } finally {
        trial.close()
      }
      credentials = user
      for (const client of clients.values()) client.close()
      clients.clear()
    },
  }
}
