/** Warns of a space's filling quota and of its alarms. With `autoDisarm`, disarms NOSPACE once there is room again. */
import { ALARM_ACTION, ALARM_REQUEST, ALARM_TYPE, type AlarmMember } from '../../../protocol/etcd/index.ts'
import { isConnected, type MemberState } from '../member.ts'
import type { ServedSpace } from '../served-space.ts'
import type { Compactor } from './compactor.ts'
import { createWarnings, warnIfQuotaFills, type StorageWarnings } from './warnings.ts'

/** Far enough below the quota that the next writes do not raise the alarm again. */
const DISARM_FRACTION = 7 / 8

export type QuotaMonitorHost = {
  readonly limitBytes: number
  /** Cheap, and may be stale. */
  readonly usedBytes: () => number
  /** Calls back with a size that is current enough to compare with `limitBytes`. */
  readonly measure: (limitBytes: number, done: (sizeBytes: number) => void) => void
  /** Undefined if a retention is binding. */
  readonly compactor: Compactor | undefined
}

export class QuotaMonitor {
  readonly #member: MemberState
  readonly #served: ServedSpace
  readonly #host: QuotaMonitorHost
  readonly #warnings: StorageWarnings
  #lastUsedBytes = 0
  #isDisarming = false

  constructor(member: MemberState, served: ServedSpace, host: QuotaMonitorHost) {
    this.#member = member
    this.#served = served
    this.#host = host
    this.#warnings = createWarnings(member)
  }

  /** Call it every few seconds. */
  check(): void {
    this.#warnIfFilling()
    this.warnOfAlarms()
    if (!this.#member.settings.autoDisarm || this.#isDisarming) return
    const alarm = this.#served.replica.alarms().find((raised) => this.#isResponsibleFor(raised))
    if (alarm !== undefined) this.#disarmIfRoom(alarm)
  }

  warnOfAlarms(): void {
    const { name, replica } = this.#served
    const has = (type: number): boolean => replica.alarms().some(({ alarm }) => alarm === type)
    if (has(ALARM_TYPE.nospace)) {
      const remedy = this.#member.settings.autoDisarm
        ? 'until data is deleted, or quotaBytes is raised'
        : 'until the alarm is disarmed: see skein reclaim'
      this.#warnings.raise(
        'quota-exceeded',
        `the space ${name} has reached its quota (NOSPACE alarm), and rejects writes ${remedy}`,
      )
    } else this.#warnings.clear('quota-exceeded')
    if (has(ALARM_TYPE.corrupt))
      this.#warnings.raise(
        'data-corrupt',
        `the replicas of the space ${name} differ (CORRUPT alarm), and it rejects writes: run skein doctor`,
      )
    else this.#warnings.clear('data-corrupt')
  }

  #warnIfFilling(): void {
    const { limitBytes, compactor } = this.#host
    const usedBytes = this.#host.usedBytes()
    // A burst of history is compacted by the next check.
    const lastingBytes = compactor === undefined ? usedBytes : Math.min(usedBytes, this.#lastUsedBytes)
    warnIfQuotaFills(this.#warnings, this.#served.name, lastingBytes, limitBytes)
    this.#lastUsedBytes = usedBytes
  }

  /** The leader stands in for a server that is away. If that is still full on its return, it raises the alarm again. */
  #isResponsibleFor({ alarm, memberId }: AlarmMember): boolean {
    const { replica, replicaAt } = this.#served
    const server = memberId as MemberState['self']
    if (alarm !== ALARM_TYPE.nospace) return false
    if (server === this.#member.self) return true
    const isAway = replicaAt(server) === undefined || !isConnected(this.#member, server)
    return isAway && replica.status().role === 'leader'
  }

  #disarmIfRoom(alarm: AlarmMember): void {
    const { world, settings } = this.#member
    const { name, replica } = this.#served
    const roomyBytes = this.#host.limitBytes * DISARM_FRACTION
    this.#isDisarming = true
    this.#host.measure(roomyBytes, (sizeBytes) => {
      if (sizeBytes >= roomyBytes) {
        this.#isDisarming = false
        // Deletes write too little to start a compaction by themselves.
        this.#host.compactor?.makeRoom(true)
        return
      }
      const bytes = ALARM_REQUEST.encode({ ...alarm, action: ALARM_ACTION.deactivate })
      const deadlineMs = world.clock.monotonicMs() + settings.requestTimeoutMs
      replica.propose({ kind: 'alarm', bytes, session: undefined, deadlineMs }, (result) => {
        this.#isDisarming = false
        if (result.ok) world.diagnostics.log('info', 'alarm-disarmed', { space: name, sizeBytes })
        this.warnOfAlarms()
      })
    })
  }
}
