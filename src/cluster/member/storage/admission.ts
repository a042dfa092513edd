/**
 * Decides whether a write may enter the log of a space whose quota or disk is filling, by its net effect. Ordinary writes
 * are rejected first. They leave room for the writes that finish a claimed job, and those for the writes that free space.
 */
import { err, type Done, type Failure, type FailureCode } from '../../../platform/base/index.ts'
import { CLAIMED_METADATA, FREES_METADATA } from '../../../protocol/wire/index.ts'
import type { Answer, Replica, ReplicaOptions } from '../../../replication/replica/index.ts'
import type { MemberState } from '../member.ts'
import type { Write } from '../requests.ts'
import { keptHistoryBytes, type DeletingSpace } from './deletion-gate.ts'
import { limitDeletion, tooManyEntries } from './deletion-work.ts'
import type { WriteClass } from './disk-budget.ts'
import { deletionTargetsOf, forecastNetEffect, isForbidden, type NetEffectHost } from './net-effect.ts'
import { freesOf, type Quota, type WriteTraits } from './quota.ts'
import type { StorageGuard } from './storage-guard.ts'

/** A request that adds nothing still passes through the WAL. A larger one needs room there. */
const MAX_FREE_REQUEST_BYTES = 65_536
const FEW_KEYS = 8
const FULL_CODES: ReadonlySet<FailureCode> = new Set(['quota-exceeded', 'disk-full', 'part-full', 'folder-full'])
const FREES: Readonly<Record<WriteClass, WriteTraits['frees']>> = {
  ordinary: undefined,
  claimed: 'later',
  shrinking: 'now',
}

export type AdmissionHost = NetEffectHost &
  DeletingSpace & {
    readonly quota: Pick<Quota, 'admit'>
    readonly guard: StorageGuard
    /** Only the servers write to the space of object metadata, and say which of their writes free space. */
    readonly isObjectMetadata: boolean
    readonly grows: (write: Write) => boolean
    /** Whether the write's keys belong to another shard, to which even a full one must redirect the client. */
    readonly isMisplaced: (write: Write) => boolean
    /** `isExempt` asks that a NOSPACE alarm spare the write. */
    readonly propose: (write: Write, isExempt: boolean, done: Done<Answer>) => void
  }

type Terms = { readonly writeClass: WriteClass; readonly costBytes: number; readonly isExempt: boolean }

/** Proposes the write, or calls back with its refusal. */
export function admitWrite(host: AdmissionHost, write: Write, done: Done<Answer>): void {
  if (write.kind === 'put' || host.store()?.hasIndexes() !== true) return admitBySpace(host, write, done)
  // The size of a request bounds its single keys.
  const targets = deletionTargetsOf(write).filter((target) => 'lease' in target || target.rangeEnd.length > 0)
  if (targets.length === 0) return admitBySpace(host, write, done)
  return limitDeletion(host, targets, (maxKeys) => {
    if (maxKeys === undefined || isForbidden(host.users, write) || host.isMisplaced(write))
      return admitBySpace(host, write, done)
    return done(err(tooManyEntries(maxKeys)))
  })
}

function admitBySpace(host: AdmissionHost, write: Write, done: Done<Answer>): void {
  const { costBytes = 0, caller } = write
  const isClaimed = caller.metadata.has(CLAIMED_METADATA)
  const stated: Terms = { writeClass: isClaimed ? 'claimed' : 'ordinary', costBytes, isExempt: isClaimed }
  // A forecast costs a read, so it follows a refusal. But a full disk lets a write wait for seconds before that.
  if (host.guard.isFullFor(costBytes, stated.writeClass))
    return lenientTermsOf(host, write, (lenient) => admitOn(host, write, lenient ?? stated, done))
  return admitOn(host, write, stated, (result) => {
    if (result.ok || !FULL_CODES.has(result.error.code) || isRefusedDelete(result.error)) return done(result)
    return lenientTermsOf(host, write, (lenient) =>
      lenient === undefined ? done(result) : admitOn(host, write, lenient, done),
    )
  })
}

const isRefusedDelete = ({ details }: Failure): boolean => details?.['maxKeys'] !== undefined

/** Calls back with undefined unless the write's net effect earns it more room. */
function lenientTermsOf(host: AdmissionHost, write: Write, done: (terms: Terms | undefined) => void): void {
  const { costBytes = 0, bytes, session, kind } = write
  if (costBytes === 0 && kind !== 'index') return done(undefined)
  // etcd's clients have no session, and expect its alarm to reject every put.
  const isExempt = session !== undefined || write.caller.metadata.has(CLAIMED_METADATA)
  return forecastNetEffect(host, write, (effect) => {
    if (effect === 'unknown') return done(undefined)
    const loggedBytes = bytes.length > MAX_FREE_REQUEST_BYTES ? bytes.length : 0
    return done({ writeClass: 'shrinking', costBytes: effect === 'shrinks' ? costBytes : loggedBytes, isExempt })
  })
}

function admitOn(host: AdmissionHost, write: Write, terms: Terms, done: Done<Answer>): void {
  const { quota, guard } = host
  const { writeClass, costBytes, isExempt } = terms
  const statedFrees = host.isObjectMetadata ? freesOf(write.caller.metadata.get(FREES_METADATA)) : undefined
  const refuse = (refusal: Failure): void =>
    host.isMisplaced(write) ? host.propose(write, false, done) : done(err(refusal))
  const onDiskChecked = (refusal: Failure | undefined): void => {
    if (refusal !== undefined) return refuse(refusal)
    const tracked = guard.track(costBytes, done, writeClass)
    return write.kind === 'put' || guard.deletions.isAmple()
      ? host.propose(write, isExempt, tracked)
      : admitDeletes(host, write, isExempt, tracked)
  }
  const onQuotaChecked = (refusal: Failure | undefined): void => {
    if (refusal !== undefined) return refuse(refusal)
    return guard.admit(statedFrees === undefined ? costBytes : 0, onDiskChecked, writeClass)
  }
  quota.admit(costBytes, onQuotaChecked, { grows: () => host.grows(write), frees: statedFrees ?? FREES[writeClass] })
}

function admitDeletes(host: AdmissionHost, write: Write, isExempt: boolean, done: Done<Answer>): void {
  const { guard, users } = host
  const targets = deletionTargetsOf(write)
  // Each completion of a job deletes a few keys, which the room that ordinary writes leave covers.
  const areFewKeys =
    targets.length <= FEW_KEYS && targets.every((target) => 'key' in target && target.rangeEnd.length === 0)
  if (targets.length === 0 || (areFewKeys && !guard.isTight())) return host.propose(write, isExempt, done)
  if (isForbidden(users, write) || host.isMisplaced(write)) return host.propose(write, isExempt, done)
  return guard.deletions.admit(
    host,
    targets,
    (verdict) => {
      if ('refusal' in verdict) return done(err(verdict.refusal))
      return host.propose(write, isExempt, (result) => {
        verdict.release()
        done(result)
      })
    },
    write.caller.metadata.has(CLAIMED_METADATA),
  )
}

/** An expiry cannot be refused, so one that is too large or does not fit deletes its keys in steps. */
export function admitExpiry(
  { world, options, storageGuard: { deletions } }: Pick<MemberState, 'world' | 'options' | 'storageGuard'>,
  store: () => Replica['store'] | undefined,
  { ids, large }: Parameters<NonNullable<ReplicaOptions['admitExpiry']>>[1],
  done: Parameters<NonNullable<ReplicaOptions['admitExpiry']>>[2],
): void {
  const space: DeletingSpace = {
    clock: world.clock,
    store,
    keptHistoryBytes: () => keptHistoryBytes(store(), options.autoCompaction !== undefined),
  }
  const targets = ids.map((lease) => ({ lease }))
  return limitDeletion(space, targets, (maxKeys) => {
    if (large === undefined || deletions.isAmple())
      return done(maxKeys === undefined ? { release: () => undefined } : { maxKeys })
    return deletions.admit(space, [{ lease: large.id }], (verdict) => {
      if ('refusal' in verdict) {
        const fittingKeys = large.earlierKeys + Number(verdict.refusal.details?.['maxKeys'] ?? 0)
        return done({ maxKeys: Math.min(fittingKeys, maxKeys ?? Infinity) })
      }
      if (maxKeys === undefined) return done(verdict)
      verdict.release()
      return done({ maxKeys })
    })
  })
}
