/**
 * Branded numbers and ids, created only by the validating functions below. Terms, log indexes and revisions are below
 * 2^53 (architecture rule 10). Member and cluster ids have 64 bits, hence `bigint`.
 */
import { invariant } from './invariant.ts'

declare const brand: unique symbol
/** A number type that cannot be mixed with others. */
export type Brand<T, Name extends string> = T & {
  /** Exists only in the type. */
  readonly [brand]: Name
}

/** Raft's term. It is 0 before the first election. */
export type Term = Brand<number, 'Term'>
/** A position in a group's replicated log. The first entry has index 1, and 0 means "before the first entry". */
export type LogIndex = Brand<number, 'LogIndex'>
/** A Raft group id, from 0 to 2^32-1. */
export type GroupId = Brand<number, 'GroupId'>
/** A space's id on disk, from 0 to 65535. */
export type SpaceId = Brand<number, 'SpaceId'>
/** The id of a member: 64 bits, never 0. */
export type MemberId = Brand<bigint, 'MemberId'>
/** The id of a cluster: 64 bits, never 0. */
export type ClusterId = Brand<bigint, 'ClusterId'>

function count(value: number, name: string): number {
  invariant(Number.isSafeInteger(value) && value >= 0, 'number-in-range', () => `${name} ${value}`)
  return value
}

function id64(value: bigint, name: string): bigint {
  invariant(value > 0n && value < 1n << 64n, 'id-in-range', () => `${name} ${value}`)
  return value
}

/** Throws InvariantViolation unless `value` is an integer in [0, 2^53). */
export function term(value: number): Term {
  return count(value, 'term') as Term
}

/** Throws InvariantViolation unless `value` is an integer in [0, 2^53). */
export function logIndex(value: number): LogIndex {
  return count(value, 'index') as LogIndex
}

/** Throws InvariantViolation unless `value` is an integer in [0, 2^32). */
export function groupId(value: number): GroupId {
  invariant(value < 2 ** 32, 'group-id-in-range', `group ${value}`)
  return count(value, 'group') as GroupId
}

/** Throws InvariantViolation unless `value` is an integer in [0, 2^16). */
export function spaceId(value: number): SpaceId {
  invariant(value < 2 ** 16, 'space-id-in-range', `space ${value}`)
  return count(value, 'space') as SpaceId
}

/** Throws InvariantViolation unless `value` is in (0, 2^64). */
export function memberId(value: bigint): MemberId {
  return id64(value, 'member') as MemberId
}

/** Throws InvariantViolation unless `value` is in (0, 2^64). */
export function clusterId(value: bigint): ClusterId {
  return id64(value, 'cluster') as ClusterId
}
