/** A tab's state in the leader election among tabs that share a store. */
import { toHex } from '../../platform/base/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { Follower, Status } from './follower-tab.ts'
import type { Leadership } from './leader-tab.ts'
import type { OfflineSettings } from './state.ts'
import type { TabsOptions } from './tabs-platform.ts'
import type { Changed, PendingWrite } from './tab-messages.ts'

export type Tabs = {
  readonly context: TabsOptions
  readonly options: OfflineSettings
  /** This tab's random id. */
  readonly tab: string
  /** This tab's writes that are not yet confirmed as stored. They survive leader changes. */
  readonly waiting: Map<number, PendingWrite>
  /** Maps the sequence numbers of this tab's writes to the ids that the leader tab assigned. */
  readonly ids: Map<number, number>
  lastNumber: number
  /** Set once this tab holds the leader lock. It keeps reading as a follower until its own client is open. */
  leadership: Leadership | undefined
  follower: Follower | undefined
  /** The leader tab's last reported status. */
  readonly status: Status
  lastHeartbeatMs: number
  term: number
  /** The leader tab's broadcasts received while this tab loads local storage, to be replayed afterwards. */
  missed: Changed[] | undefined
  timer: Timer | undefined
  /** True while the browser has frozen this tab, which must then not request the leader lock. */
  isAsleep: boolean
  /** Close callbacks, called once all of this tab's writes are stored. */
  closing: (() => void)[]
  isClosed: boolean
  cancelLock: () => void
  unwatch: () => void
}

export function newTabs(context: TabsOptions, options: OfflineSettings): Tabs {
  const { clock, random } = context
  return {
    context,
    options,
    tab: toHex(random.bytes(8)),
    waiting: new Map(),
    ids: new Map(),
    lastNumber: 0,
    leadership: undefined,
    follower: undefined,
    status: { isOnline: false, hasFailed: false, trouble: undefined },
    lastHeartbeatMs: clock.monotonicMs(),
    term: 0,
    missed: undefined,
    timer: undefined,
    isAsleep: false,
    closing: [],
    isClosed: false,
    cancelLock() {},
    unwatch() {},
  }
}
