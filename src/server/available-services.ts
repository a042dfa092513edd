/** The RPC handlers of an available space's replica, for regular and offline clients. */
import type { Users } from '../cluster/member/index.ts'
import {
  availableHandlers,
  createAvailableExchanges,
  createAvailableWatches,
  createDevicePulls,
  offlineHandlers,
  afterCatchUp,
  guardedValues,
} from '../api/etcd/index.ts'
import { AUTHENTICATE_PATH } from '../protocol/etcd/index.ts'
import type { Services, StreamHandler, UnaryHandler } from '../api/listener/index.ts'
import { createValueUsers, type AvailableReplica, type Server } from '../cluster/spaces/index.ts'
import { AVAILABLE_PATHS, DEVICE_PATHS } from '../protocol/wire/index.ts'
import type { World } from '../platform/world/index.ts'

export interface AvailableServices {
  /**
   * Builds a replica's gRPC handlers. `login` is the Authenticate handler of the space `default`, as an available space
   * has no users of its own.
   */
  servicesOf(
    server: Pick<Server, 'requests'>,
    replica: AvailableReplica,
    authenticate: UnaryHandler | undefined,
  ): Pick<Services, 'unary'> & { readonly streaming: ReadonlyMap<string, StreamHandler> }
  /** Closes all streams at shutdown. */
  stop(): void
}

export function createAvailableServices(world: World, { tokenClock }: Pick<Server, 'tokenClock'>): AvailableServices {
  const watches = createAvailableWatches()
  const exchanges = createAvailableExchanges(world)
  const pulls = createDevicePulls(world, tokenClock)
  const wallMs = (): number => world.clock.wallMs()
  return {
    servicesOf({ requests }, replica, authenticate) {
      const users = createValueUsers({
        users: requests.users,
        refusalOf: replica.refusalOf,
        isLeaderless: () => requests.status().leader === undefined,
      })
      // Without a leader there is nothing to catch up with, and `users` asks the client to try another server.
      const lagging: Pick<Users, 'isBehind' | 'readAuth'> = {
        isBehind: (by) => requests.users.isBehind(by) && requests.status().leader !== undefined,
        readAuth: requests.users.readAuth,
      }
      const values = guardedValues(users, availableHandlers(replica, wallMs))
      return {
        unary: new Map([
          ...Array.from(values, ([path, handler]) => [path, afterCatchUp(lagging, handler)] as const),
          ...offlineHandlers(replica, users, tokenClock),
          ...(authenticate === undefined ? [] : [[AUTHENTICATE_PATH, authenticate] as const]),
        ]),
        streaming: new Map([
          [AVAILABLE_PATHS.watch, watches.handler(replica, users)],
          [AVAILABLE_PATHS.exchange, exchanges.handler(replica, users)],
          [DEVICE_PATHS.pull, pulls.handler(replica, users)],
        ]),
      }
    },
    stop() {
      watches.stop()
      exchanges.stop()
      pulls.stop()
    },
  }
}
