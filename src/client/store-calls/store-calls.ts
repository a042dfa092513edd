/** The core calls (keys, leases, watches) on which locks, queues and counters are built. */
import type { KeyCalls } from '../keys/key-types.ts'
import type { LeaseCalls } from '../base/lease-types.ts'
import type { WatchCalls } from '../base/types.ts'
import type { View, ViewOptions } from '../watches/view-types.ts'

/** The client's calls for keys, leases and watches. */
export interface StoreCalls extends KeyCalls, LeaseCalls, WatchCalls {
  /**
   * Returns a view: the keys under a prefix, with typed values. They are JSON unless there is a `codec`.
   *
   * ```ts
   * const users = client.with<User>({ prefix: 'user/' })
   * await users.put('ada', { name: 'Ada' })
   * ```
   */
  with<T = unknown>(options: Partial<ViewOptions<T>>): View<T>
}
