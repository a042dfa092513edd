/**
 * Tells the builder of an operation when a transaction with it is sent. The note is a symbol's property of the operation's
 * message, so it survives nesting, coalescing and the write buffer of a transaction function.
 */
import type { RequestOp, TxnRequest } from '../../protocol/etcd/index.ts'
import type { Operation } from './transaction.ts'

export interface SendListener<Item> {
  /** Called once for a transaction, with the items of all its operations, in either branch. */
  onSent(items: readonly Item[], response: Promise<unknown>): void
}

const NOTE: unique symbol = Symbol.for('skein.note')
type Note = { readonly listener: SendListener<unknown>; readonly items: readonly unknown[] }
type Message = { [NOTE]?: Note }

function messageOf(request: RequestOp): Message | undefined {
  if (request.type === 'put') return request.put as Message
  if (request.type === 'txn') return request.txn as Message
  return request.type === 'enqueue' ? (request.enqueue as Message) : undefined
}

/** The operation must be a put, an `enqueue` or a nested transaction. */
export function listenForSend<Item>(
  { request }: Operation<unknown>,
  listener: SendListener<Item>,
  items: readonly Item[],
): void {
  const message = messageOf(request)
  if (message !== undefined) message[NOTE] = { listener, items }
}

export function notifySent(request: TxnRequest, response: Promise<unknown>): void {
  const notes: Note[] = []
  collectNotes(request, notes)
  if (notes.length === 0) return
  for (const listener of new Set(notes.map((note) => note.listener))) {
    const items = notes.flatMap((note) => (note.listener === listener ? note.items : []))
    listener.onSent(items, response)
  }
}

/** JavaScript callers of `txn(request)` may leave out a branch. */
function collectNotes(txn: Partial<TxnRequest> & Message, notes: Note[]): void {
  if (txn[NOTE] !== undefined) notes.push(txn[NOTE])
  for (const branch of [txn.success, txn.failure])
    for (const request of branch ?? []) {
      const note = messageOf(request)?.[NOTE]
      if (request.type === 'txn') collectNotes(request.txn, notes)
      else if (note !== undefined) notes.push(note)
    }
}
