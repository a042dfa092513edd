/** Reads a table's declaration, and the servers' guard of it. */
import { fromLatin1, refuse, text } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { KeyInterval, TableDeclaration, TableGuard } from '../../protocol/wire/index.ts'
import { declarationKeyOf, parseDeclaration } from '../../protocol/wire/index.ts'
import { keyAfter } from '../base/bytes.ts'
import type { CallOptions } from '../rpc/index.ts'
import { keysOfTable } from './definition.ts'
import type { TableHost } from './host.ts'
import { NO_FILTER } from './rows.ts'

export type StoredDeclaration = Pick<KeyValue, 'createRevision' | 'modRevision'> & {
  readonly declaration: TableDeclaration
  /** That of the shard which has the declaration. */
  readonly guard: TableGuard | undefined
}

export async function readDeclaration(
  host: TableHost,
  table: string,
  tenant: string | undefined,
  limits: CallOptions | undefined,
): Promise<StoredDeclaration | undefined> {
  const key = fromLatin1(declarationKeyOf(table))
  // A tenant's user may read only its own keys. In a sharded space, permissions cover all, and the key has its own shard.
  const isByOwnKey = tenant === undefined || host.snapshot !== undefined
  const keys: KeyInterval = isByOwnKey ? { key, rangeEnd: keyAfter(key) } : keysOfTable(table, tenant)
  const [result] = await host.indexes.requests.select(
    keys,
    { ...NO_FILTER, table, goal: { type: 'declaration' } },
    0,
    limits,
  )
  const kv = result?.kvs[0]
  return kv && { ...kv, declaration: decodeDeclaration(kv), guard: result.summary.guard }
}

const decodeDeclaration = ({ key, value }: KeyValue): TableDeclaration =>
  parseDeclaration(value) ??
  refuse('invalid-request', `the key ${JSON.stringify(text(key))} is reserved for a table, but has another value`)
