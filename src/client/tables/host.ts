/** What tables need of a space, strong or sharded. */
import type { KeyInterval, Select } from '../../protocol/wire/index.ts'
import type { IndexHost } from '../keys/indexes/declare-index.ts'
import type { SelectResult } from '../keys/indexes/index-requests.ts'
import type { KeyCalls } from '../keys/key-types.ts'
import type { TransactHost } from '../keys/transact/transact.ts'
import type { CallOptions, OpenedStore } from '../rpc/index.ts'
import type { TableCalls } from './types.ts'

/** The records of a space as they were at one instant. */
export type TableSnapshot = {
  /** Resolves with one result for each shard. */
  select(keys: KeyInterval, select: Select, limits: CallOptions | undefined): Promise<readonly SelectResult[]>
  /** Never rejects. */
  close(): Promise<void>
}

export type TableHost = {
  readonly space: string
  readonly client: Pick<KeyCalls, 'range' | 'txn'>
  readonly transactions: TransactHost
  readonly indexes: IndexHost
  /** Only for the client of `Skein.open`, whose start sets up the tables that are declared so far. */
  readonly onTable?: OpenedStore['onTable'] | undefined
  /** Only in a sharded space, where a revision holds for one partition key. */
  readonly snapshot?: (limits: CallOptions | undefined) => Promise<TableSnapshot>
}

export type TablesOf = (host: TableHost) => TableCalls
