/** Guards compare stored values. So a record that a view's schema reads differently could hide a duplicate from them. */
import { EMPTY, invariant, SkeinError, text } from '../../../platform/base/index.ts'
import { INDEX_RESPONSE } from '../../../protocol/wire/index.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { entriesWith, type ClaimedValue } from './guards.ts'

const COUNTING = { limit: 0, reverse: false, withCount: true, withIncomplete: false, revision: 0 } as const

/** Resolves with the error of a query for the value, if it would miss another record than the one being written. */
export async function hiddenHolderOf(
  { constraint, head, by }: ClaimedValue,
  limits: CallOptions | undefined,
): Promise<SkeinError | undefined> {
  const { definition, layout, audit } = constraint
  if (audit === undefined) return undefined
  const interval = entriesWith(head)
  const empty = INDEX_RESPONSE.decode(EMPTY)
  invariant(empty.ok, 'empty-message-decodes')
  try {
    const result = { ...empty.value, definition, revision: 0 }
    await audit.check({ definition, layout, head, interval }, { ...interval, ...COUNTING }, result, limits)
    return undefined
  } catch (error) {
    if (!(error instanceof SkeinError) || error.code !== 'codec-failed') throw error
    return error.details?.['key'] === text(by.put.key) ? undefined : error
  }
}
