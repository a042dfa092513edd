/** The object stores under test. */
import type { S3Target } from './s3.ts'

export type ObjectStore = S3Target & {
  readonly name: string
  /** The total CPU time of all servers so far. */
  readonly cpuMs: () => number
}

/** Skein's servers, with access to their disks. */
export type Side = ObjectStore & {
  /** The directories in which each server keeps objects of more than 64 KiB. */
  readonly contentOf: readonly string[]
  /** Creates object metadata in bulk without uploads. */
  readonly fill: (names: number, nameOf: (i: number) => string) => Promise<void>
  /** Destroys the last server and its disk. The system then restores three replicas with no further action. */
  readonly lose: () => Promise<void>
  readonly stop: () => Promise<void>
}

export const SERVERS = 4
export const REPLICAS = 3
