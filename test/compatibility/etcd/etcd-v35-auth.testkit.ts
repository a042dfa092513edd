/**
 * Predicts which calls etcd 3.5 rejects although Debian's 3.4.23 allows them. It probes 3.4.23 with side-effect-free
 * calls that need the same permissions; a rejected probe gives the expected error. Source: etcd 3.5
 * `server/etcdserver/apply_auth.go`, `server/etcdserver/v3_server.go`.
 */
import type { Refusal } from './etcd-server.testkit.ts'
import type { EtcdCall, Side, Caller } from './etcd-side.testkit.ts'
import { LEASES } from '../../support/mvcc-operations.testkit.ts'

type Keys = { readonly key?: Buffer | undefined; readonly rangeEnd?: Buffer }
type Put = Keys & { readonly prevKv?: boolean; readonly lease?: string }
type Op = {
  readonly requestRange?: Keys
  readonly requestPut?: Put
  readonly requestDeleteRange?: Keys & { readonly prevKv?: boolean }
  readonly requestTxn?: Txn
}
type Txn = { readonly compare?: readonly Keys[]; readonly success?: readonly Op[]; readonly failure?: readonly Op[] }

const AUTH_ERRORS = /permission denied|user name is empty|invalid auth token|revision in header is old/
/** Never granted, so a put with this lease always fails, but only after etcd's permission check. */
const NO_LEASE = '987654321'

const ANY_KEY = Buffer.from('a')

const kv = (method: string, request: EtcdCall['request']): EtcdCall => ({ service: 'KV', method, request })
const rangeOf = ({ key, rangeEnd }: Keys): Keys => ({ ...(key && { key }), ...(rangeEnd && { rangeEnd }) })
const mayRead = (keys: Keys): EtcdCall => kv('Range', { ...rangeOf(keys), countOnly: true })
const mayWrite = ({ key }: Keys): EtcdCall => kv('Put', { ...rangeOf({ key }), lease: NO_LEASE })
const mayDelete = (keys: Keys): EtcdCall =>
  kv('Txn', {
    success: [{ requestPut: { ...rangeOf({ key: keys.key }), lease: NO_LEASE } }],
    failure: [{ requestDeleteRange: rangeOf(keys) }],
  })
const IS_ROOT: EtcdCall = { service: 'Auth', method: 'UserList', request: {} }
const isUser = (who: Caller): EtcdCall => ({ service: 'Auth', method: 'UserGet', request: { name: who } })

/**
 * etcd 3.5's error for a call with auth enabled, or undefined if 3.4.23 behaves the same. `keysOf` returns a lease's
 * keys.
 */
export async function rejectionSince35(
  etcd: Side,
  who: Caller,
  question: EtcdCall,
  keysOf: (lease: string) => Promise<readonly Buffer[]>,
): Promise<Refusal | undefined> {
  if (await isMalformed(etcd, question)) return undefined
  for await (const need of needsOf(who, question, keysOf)) {
    const answer = await etcd.ask(who, need)
    if ('refusal' in answer && AUTH_ERRORS.test(answer.refusal.message)) return answer.refusal
  }
  return undefined
}

/**
 * etcd 3.5's error for a permission without keys. 3.4.23 accepts an empty range, and panics on a missing permission.
 */
export function permissionRejection({ method, request }: EtcdCall): Refusal | undefined {
  if (method !== 'RoleGrantPermission') return undefined
  if (request['perm'] === undefined) return { code: 3, message: 'etcdserver: permission not given' }
  const { key, rangeEnd = Buffer.of() } = request['perm'] as Keys
  const isSound = key !== undefined && key.length > 0 && (isOpen(rangeEnd) || key.compare(rangeEnd) < 0)
  return isSound ? undefined : { code: 3, message: 'etcdserver: invalid auth management' }
}

function isOpen(rangeEnd: Buffer): boolean {
  return rangeEnd.length === 0 || (rangeEnd.length === 1 && rangeEnd[0] === 0)
}

/** Whether a transaction is malformed, which etcd checks before permissions. */
async function isMalformed(etcd: Side, { method, request }: EtcdCall): Promise<boolean> {
  if (method !== 'Txn') return false
  const compare = (request as Txn).compare ?? []
  const answer = await etcd.ask(
    'nobody',
    kv(method, { ...request, compare: compare.length > 0 ? compare : [{ key: ANY_KEY }] }),
  )
  return !('refusal' in answer && AUTH_ERRORS.test(answer.refusal.message))
}

async function* needsOf(
  who: Caller,
  { method, request }: EtcdCall,
  keysOf: (lease: string) => Promise<readonly Buffer[]>,
): AsyncGenerator<EtcdCall> {
  const ofLease = async (lease: string, may: (keys: Keys) => EtcdCall): Promise<EtcdCall[]> =>
    (await keysOf(lease)).map((key) => may({ key }))
  switch (method) {
    case 'Compact':
    case 'RoleGrantPermission':
      return yield IS_ROOT
    case 'Txn': {
      const txn = request as Txn
      const needs = needsOfTxn(txn)
      yield* needs.length === 0 ? [isUser(who)] : needs
      for (const lease of leasesOf(txn)) yield* await ofLease(lease, mayWrite)
      return undefined
    }
    case 'LeaseGrant':
    case 'LeaseRevoke':
    case 'LeaseTimeToLive':
    case 'LeaseKeepAlive':
      yield isUser(who)
      if (request['keys'] === true) yield* await ofLease(String(request['ID']), mayRead)
      if (method === 'LeaseKeepAlive') yield* await ofLease(String(request['ID']), mayWrite)
      return undefined
    case 'LeaseLeases':
      yield isUser(who)
      for (const lease of LEASES) yield* await ofLease(String(lease), mayRead)
      return undefined
    case 'Watch':
      return yield mayRead(request)
    default:
      return undefined
  }
}

function needsOfTxn({ compare = [], success = [], failure = [] }: Txn): EtcdCall[] {
  return [...compare.map(mayRead), ...[...success, ...failure].flatMap(needsOfOp)]
}

function needsOfOp({ requestRange, requestPut, requestDeleteRange, requestTxn }: Op): EtcdCall[] {
  if (requestRange !== undefined) return [mayRead(requestRange)]
  if (requestPut !== undefined)
    return [mayWrite(requestPut), ...(requestPut.prevKv === true ? [mayRead(requestPut)] : [])]
  if (requestDeleteRange === undefined) return requestTxn === undefined ? [] : needsOfTxn(requestTxn)
  return [mayDelete(requestDeleteRange), ...(requestDeleteRange.prevKv === true ? [mayRead(requestDeleteRange)] : [])]
}

/** Returns the leases to which a transaction attaches keys. */
function leasesOf({ success = [], failure = [] }: Txn): string[] {
  return [...success, ...failure].flatMap(({ requestPut, requestTxn }) => {
    if (requestTxn !== undefined) return leasesOf(requestTxn)
    return requestPut?.lease === undefined ? [] : [requestPut.lease]
  })
}
