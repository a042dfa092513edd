/** Writes this site's files at the carrier: the bundles that are due, or else a heartbeat with only a report. */
import { refuse } from '../../platform/base/index.ts'
import { BUNDLE, type Payload, type BundleReport } from '../../protocol/wire/index.ts'
import type { AgentContext } from './context.ts'
import { fileNameOf, isOwnFile } from './file-names.ts'
import type { Outbox, Spooled } from './outbox.ts'
import { openWriterIdentity, type WriterIdentity } from './writer-identity.ts'

/** Heartbeats reveal that the last bundle was lost. They come every ten visits, but at least this often. */
const MAX_HEARTBEAT_MS = 600_000

/** What this site has received from the other. */
type Received = Pick<BundleReport, 'have' | 'held'>

const fileOf = ({ delivery }: Spooled): string | undefined => (delivery.type === 'sent' ? delivery.file : undefined)

export interface CarrierWriter {
  /** Requests a report even if no bundle is due, because there is something to acknowledge. */
  acknowledge(): void
  write(readReceived: () => Promise<Received>): Promise<void>
}

export function createCarrierWriter(context: AgentContext, outbox: Outbox): CarrierWriter {
  const { world, carrier, outgoing, isQueue, cipher, everyMs } = context
  const { ledger } = outbox
  const pathOf = (name: string): string => `${outgoing}/${name}`
  const nameIn = (path: string): string => path.slice(outgoing.length + 1)
  const isOwn = (path: string): boolean => isOwnFile(cipher, nameIn(path))
  let identity: WriterIdentity | undefined
  let heartbeatFile: string | undefined
  let heartbeatDueMs = Number.NEGATIVE_INFINITY
  let hasRemovedUnfinished = false

  const put = async (incarnation: bigint, report: BundleReport, payload: Payload | undefined): Promise<string> => {
    const name = fileNameOf(cipher, report.tick, incarnation)
    await carrier.put(pathOf(name), cipher.seal(BUNDLE.encode({ report, payload })))
    heartbeatDueMs = world.clock.monotonicMs() + Math.min(MAX_HEARTBEAT_MS, 10 * everyMs)
    return name
  }

  const send = async (due: readonly Spooled[], incarnation: bigint, received: Received): Promise<void> => {
    const report = { ...received, seen: ledger.seen, isDrained: outbox.bundles().length === 0 }
    // Reserve the ticks first: after a crash, a repeated tick would hide a newer report.
    let { tick } = ledger
    ledger.tick += Math.max(1, due.length)
    await outbox.saveLedger()
    if (due.length === 0) {
      heartbeatFile = await put(incarnation, { ...report, tick: ++tick }, undefined)
      return
    }
    try {
      for (const bundle of due) {
        const payload = await outbox.read(bundle)
        if (payload === undefined) continue
        const file = await put(incarnation, { ...report, tick: ++tick }, payload)
        bundle.delivery = { type: 'sent', file }
      }
    } finally {
      await outbox.saveLedger()
    }
  }

  /** Deletes this agent's files that are acknowledged or superseded. */
  const deleteObsolete = async (ownFiles: readonly string[], { isFromRival }: WriterIdentity): Promise<void> => {
    const current = new Set([heartbeatFile, ...outbox.bundles().map(fileOf)])
    const others = ownFiles.filter((name) => !current.has(name))
    for (const name of others) {
      if (!isFromRival(name)) await carrier.delete(pathOf(name))
    }
    if (others.some(isFromRival))
      refuse(
        'contended',
        `another agent writes to ${outgoing} under the same site name (--as), and its files are left alone`,
        'The two sites of a link need different names: join with the other one, in a new --dir. Then delete the files in that directory of the carrier.',
      )
  }

  return {
    acknowledge() {
      heartbeatDueMs = Number.NEGATIVE_INFINITY
    },
    async write(readReceived) {
      if (!hasRemovedUnfinished) await carrier.removeUnfinished?.(isOwn, [outgoing])
      hasRemovedUnfinished = true
      const listed = new Set(isQueue ? [] : (await carrier.list(`${outgoing}/`)).map(({ name }) => name))
      const ownFiles = [...listed].filter(isOwn).map(nameIn)
      if (identity === undefined) {
        identity = await openWriterIdentity(context, ledger.tick, ownFiles)
        ledger.tick = Math.max(ledger.tick, identity.startTick)
      }
      // A queue takes files away. Any other carrier keeps them, so one that is not listed must be written again.
      const isMissing = (file: string | undefined): boolean =>
        file === undefined || (!isQueue && !listed.has(pathOf(file)))
      const due = outbox.bundles().filter((bundle) => isMissing(fileOf(bundle)))
      const isHeartbeatDue = world.clock.monotonicMs() >= heartbeatDueMs || (!isQueue && isMissing(heartbeatFile))
      if (due.length > 0 || isHeartbeatDue) await send(due, identity.incarnation, await readReceived())
      await deleteObsolete(ownFiles, identity)
    },
  }
}
