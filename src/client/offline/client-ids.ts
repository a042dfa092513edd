/** The client ids and sequence numbers with which servers deduplicate an offline client's write batches. */
import { fromBase64, toBase64 } from '../../platform/base/index.ts'
import type { OfflineState } from './state.ts'
import type { Identity, Sender, OfflineEnvironment } from './types.ts'

const CLIENT_ID_BYTES = 16

export function newSender({ random }: Pick<OfflineEnvironment, 'random'>): Sender {
  return { device: toBase64(random.bytes(CLIENT_ID_BYTES)), number: 0, attempt: 0, safe: 0 }
}

/**
 * The fallback client id, used after local storage fails, since an unpersisted batch number could be reused. It is
 * derived from the stored client id, so after a restart the client can ask the servers what was sent under it.
 */
export function fallbackSenderOf({ device: clientId, substitute }: Pick<Identity, 'device' | 'substitute'>): Sender {
  const bytes = fromBase64(clientId) ?? new Uint8Array(CLIENT_ID_BYTES)
  return { device: substitute ?? toBase64(bytes.map((byte) => byte ^ 0xff)), number: 0, attempt: 1, safe: 0 }
}

/**
 * Whether servers know the fallback client id: they accepted a batch under it, or rejected it as used before a restart.
 */
export function isFallbackKnown({ identity, substitute }: Pick<OfflineState, 'identity' | 'substitute'>): boolean {
  return substitute !== undefined && (substitute.number > 0 || substitute.device !== fallbackSenderOf(identity).device)
}

/**
 * Generates a new client id. A failed commit may leave the old or the new id in storage, and both must yield the same
 * fallback client id. So the fallback id changes only once servers know it (`isKnown`).
 */
export function renewedIdentity(
  { identity, environment }: Pick<OfflineState, 'identity' | 'environment'>,
  isKnown: boolean,
): Pick<Identity, 'device' | 'number' | 'safe' | 'substitute'> {
  const { device: clientId, number, safe } = newSender(environment)
  return { device: clientId, number, safe, substitute: isKnown ? undefined : fallbackSenderOf(identity).device }
}

export const senderOf = ({ substitute, identity }: OfflineState): Sender => substitute ?? identity

export const isFallback = ({ substitute }: OfflineState, clientId: string): boolean => substitute?.device === clientId

export function setSender(state: OfflineState, clientId: string, changes: Partial<Sender>): void {
  const { substitute } = state
  if (substitute?.device === clientId) state.substitute = { ...substitute, ...changes }
  else state.identity = { ...state.identity, ...changes }
}
