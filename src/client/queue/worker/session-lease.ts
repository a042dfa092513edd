/** The lease for a client's job claims. It is granted for the first job and lingers briefly after the last. */
import { SkeinError, DEFAULT_TTL_SECONDS } from '../../../platform/base/index.ts'
import { holderLeaseOf, type HolderLease } from '../../wait-scope.ts'
import type { Session } from './session.ts'

/** How long the lease for job claims is kept while no job is claimed. */
const LINGER_MS = 1_000

/** Resolves with the lease for new job claims, granting one if there is none or it was lost. */
export async function acquireSessionLease(session: Session): Promise<HolderLease> {
  if (session.ground?.lease.signal.aborted === true && session.ground.isOwn) session.ground = undefined
  if (session.ground !== undefined) return session.ground
  session.granting ??= grant(session)
  try {
    return await session.granting
  } finally {
    session.granting = undefined
  }
}

async function grant(session: Session): Promise<HolderLease> {
  const { world, client, options } = session
  const ground = await holderLeaseOf(world, client, options, new AbortController().signal).catch(
    async (error: unknown) => {
      const isFull = error instanceof SkeinError && error.code === 'quota-exceeded'
      // If getting a lease through `take` fails too, report the original `quota-exceeded` error.
      const made = isFull ? await leaseInFullStore(session).catch(() => undefined) : undefined
      if (made === undefined) throw error
      return made
    },
  )
  session.ground = ground
  // Cancel the idle-lease timer when the lease is lost or the client closes, so that the process can exit.
  world.signals.on(ground.lease.signal, () => session.lingerTimer?.cancel())
  return ground
}

function isNeeded({ waiters, inHand, list, keptClaims }: Session): boolean {
  return waiters.size + inHand.size + list.asked.size + keptClaims > 0
}

/** Releases the lease for job claims, unless a claimed job or a waiting worker needs it. */
export async function releaseLeaseIfIdle(session: Session): Promise<void> {
  if (isNeeded(session)) return
  const { ground } = session
  session.forget()
  session.ground = undefined
  await ground?.release()
}

/** Schedules the release of an unused lease. Call it whenever the last job or waiting worker may be gone. */
export function scheduleLeaseRelease(session: Session): void {
  session.lingerTimer?.cancel()
  if (isNeeded(session)) return
  if (session.ground === undefined || session.ground.lease.signal.aborted) session.forget()
  else session.lingerTimer = session.world.clock.setTimer(LINGER_MS, () => void releaseLeaseIfIdle(session))
}

/**
 * Gets a lease through the job-claiming `take` operation when a store over its quota rejects `grantLease`. Workers must
 * keep running, because completing jobs frees space.
 */
export async function leaseInFullStore(session: Session): Promise<HolderLease> {
  const { client, records, world, mark, options } = session
  const { buffer, byteOffset } = world.random.bytes(8)
  const id = BigInt.asUintN(63, new DataView(buffer, byteOffset).getBigUint64(0)) | 1n
  const ttl = Math.max(options.ttlSeconds ?? 0, DEFAULT_TTL_SECONDS)
  const request = { type: 'take', take: { queue: records.nameBytes, lease: id, mark, most: 0, spare: 0, ttl } } as const
  await client
    .txn()
    .do({ request, read: () => undefined })
    .commit()
  const lease = await client.adoptLease(id)
  return { lease, isOwn: true, release: async () => lease.revoke().catch(() => undefined) }
}
