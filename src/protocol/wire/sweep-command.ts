/** The command by which a leader drops the cached responses of old writes. The format is persisted and frozen. */
import { bytes, count, format, list, record, type Format } from './codec.ts'

export type DropResponses = { readonly beforeRevision: number; readonly sessions: readonly Uint8Array[] }

export const DROP_RESPONSES: Format<DropResponses> = format(
  'a list of sessions with old responses',
  1,
  record<DropResponses>({ beforeRevision: count, sessions: list(bytes) }),
)
