/**
 * Remembers, during an upgrade, the clients that the owner's gate will refuse after it. While there are any, the upgrade
 * does not finish, by itself or by `skein upgrade finish`.
 */
import type { ClientOrigin } from '../api/listener/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import { parseAddress, type Clock, type Timer } from '../platform/world/index.ts'

/** A client counts while it is connected, and for this long after its last call. */
const REMEMBER_MS = 60_000
const FORGET_EVERY_MS = 5_000
const MAX_HOSTS = 10

export interface AnonymousCallers {
  note(origin: ClientOrigin): void
  readonly close: () => void
}

type AnonymousHost = { readonly origins: Set<ClientOrigin>; lastCallMs: number }

export function trackAnonymousCallers(
  clock: Clock,
  server: Pick<Server, 'announceAnonymousCallers' | 'onOlderCaller'>,
  isRelevant: () => boolean,
): AnonymousCallers {
  const callers = new Map<string, AnonymousHost>()
  /** Present while there are callers. */
  let tracking: { readonly resumeFinish: () => void; timer: Timer } | undefined

  const announce = (): void => server.announceAnonymousCallers([...callers.keys()])
  const forget = (): void => {
    if (tracking === undefined) return
    const count = callers.size
    for (const [host, { origins, lastCallMs }] of callers) {
      for (const origin of origins) if (!origin.isConnected) origins.delete(origin)
      const hasLeft = origins.size === 0 && clock.monotonicMs() - lastCallMs >= REMEMBER_MS
      if (hasLeft || !isRelevant()) callers.delete(host)
    }
    if (callers.size < count) announce()
    if (callers.size > 0) tracking.timer = clock.setTimer(FORGET_EVERY_MS, forget)
    else {
      tracking.resumeFinish()
      tracking = undefined
    }
  }

  return {
    note(origin) {
      const host = parseAddress(origin.address)?.host ?? origin.address
      const known = callers.get(host)
      if (known !== undefined) {
        known.origins.add(origin)
        known.lastCallMs = clock.monotonicMs()
      } else if (callers.size < MAX_HOSTS) {
        callers.set(host, { origins: new Set([origin]), lastCallMs: clock.monotonicMs() })
        tracking ??= { resumeFinish: server.onOlderCaller(), timer: clock.setTimer(FORGET_EVERY_MS, forget) }
        announce()
      }
    },
    close: () => tracking?.timer.cancel(),
  }
}
