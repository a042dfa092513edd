/**
 * Publishes this server's name, addresses and instance id to the membership after it joins, and after a restart that
 * changed them. Addresses set by an operator are kept. An address change stays flagged on disk until published, so it
 * survives a crash. In a cluster with data servers, zone, machine and supported feature level are published too.
 */
import { equalBytes, MAX_SUPPORTED_LEVEL, ok, type MemberId } from '../../../platform/base/index.ts'
import type { MemberView } from '../../../replication/replica/index.ts'
import { encodeMemberChange, type ServerSite } from '../../../protocol/wire/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task, type Tasks } from '../../../platform/tasks/index.ts'
import type { Metadata } from '../metadata/metadata.ts'
import type { World } from '../../../platform/world/index.ts'

/** Delay before rechecking that the membership has this server's published name and addresses. */
const RETRY_MS = 1_000

export type MemberAttributes = {
  readonly id: MemberId
  readonly name: string
  readonly peerUrl: string
  readonly clientUrls: readonly string[]
  readonly instance: Uint8Array
  readonly incarnation: bigint
  readonly site: ServerSite
  /** Whether the cluster may still have an earlier address of this server. */
  readonly hasMoved: boolean
}

export type PublishingContext = {
  readonly world: Pick<World, 'clock' | 'diagnostics'>
  readonly tasks: Tasks
  readonly attributes: MemberAttributes
  /** Returns this server's entry in the membership. */
  readonly own: () => MemberView | undefined
  readonly home: () => Pick<Metadata, 'propose' | 'status'> | undefined
  readonly requestTimeoutMs: number
  /** Called once the membership has this server's new address. */
  readonly onAddressPublished: () => void
}

/**
 * Starts the task that publishes this server's changed name and addresses. Wake it whenever the membership or the
 * leader changes.
 */
export function publishAttributes(context: PublishingContext): Task {
  const { world, tasks, attributes, own, home, requestTimeoutMs, onAddressPublished } = context
  let hasMoved = attributes.hasMoved

  const pendingChange = (): Uint8Array | undefined => {
    const entry = own()
    if (entry === undefined || entry.role === 'leaving') return undefined
    const { id, name, peerUrl, clientUrls, instance, incarnation, site } = attributes
    const members = home()?.status().membership.members ?? []
    const needsDetails = entry.incarnation !== undefined || members.some(({ kind }) => kind !== undefined)
    const hasDetails = entry.zone === site.zone && entry.machine === site.machine && entry.level === MAX_SUPPORTED_LEVEL
    // A server whose address changed always publishes it: after a restart, its local membership may lack the last
    // published address.
    const publishesPeerUrls = entry.peerUrls.length === 0 || hasMoved
    const isSame =
      entry.name === name &&
      entry.clientUrls.join() === clientUrls.join() &&
      entry.instance !== undefined &&
      equalBytes(entry.instance, instance)
    if (isSame && !publishesPeerUrls && (hasDetails || !needsDetails)) return undefined
    const currentUrls = entry.peerUrls.includes(peerUrl) ? entry.peerUrls : [peerUrl]
    const peerUrls = publishesPeerUrls ? currentUrls : []
    const published = { id, name, peerUrls, clientUrls, instance }
    if (!needsDetails) return encodeMemberChange({ type: 'publish', ...published })
    return encodeMemberChange({ type: 'advertise', ...published, incarnation, ...site, level: MAX_SUPPORTED_LEVEL })
  }

  const step = (ended: StepDone): void => {
    const change = pendingChange()
    if (change === undefined) return ended(ok(), UNTIL_WOKEN)
    const deadlineMs = world.clock.monotonicMs() + requestTimeoutMs
    return home()?.propose({ kind: 'member', bytes: change, session: undefined, deadlineMs }, (result) => {
      if (!result.ok) {
        const { code, message } = result.error
        world.diagnostics.log('warn', 'not-published', { code, message })
      } else if (hasMoved) {
        hasMoved = false
        onAddressPublished()
      }
      ended(result, RETRY_MS)
    })
  }
  return tasks.begin({ name: 'publish-addresses', everyMs: UNTIL_WOKEN, step })
}
