/** Records client operations as a history in the `skein` line format, for the lab's checkers or external ones. */
import { checkHistory, type CheckHistoryOptions, type ModelName } from '../checkers/index.ts'
import { isUnknownOutcome } from './scenario-template.ts'

export interface Record {
  /**
   * Records the invocation and completion of `ask`. A result of undefined means that the operation definitely failed.
   */
  run(operation: Invocation, ask: () => Promise<unknown>): Promise<void>
  readonly lines: readonly string[]
}

export type Invocation = {
  /** The logical process, which has one operation in flight at a time. */
  readonly process: string
  readonly f: string
  readonly key?: string
  readonly value: unknown
  /** True for reads, whose unknown outcome can be recorded as a failure. */
  readonly isRead?: boolean
}

export function createRecord(): Record {
  const lines: string[] = []
  return {
    lines,
    async run({ isRead = false, ...asked }, ask) {
      const note = (type: string, value: unknown): void =>
        void lines.push(`${JSON.stringify({ ...asked, type, value })}\n`)
      note('invoke', asked.value)
      try {
        const response = await ask()
        note(response === undefined ? 'fail' : 'ok', response ?? asked.value)
      } catch (error) {
        note(!isRead && isUnknownOutcome(error) ? 'info' : 'fail', asked.value)
        throw error
      }
    },
  }
}

/**
 * Checks a history against a model and prefixes problems with `check`. An undecided result fails too: the workload
 * should keep histories small.
 */
export function checkRecord(
  check: string,
  { lines }: Record,
  model: ModelName,
  more: Pick<CheckHistoryOptions, 'strict'> = {},
): readonly string[] {
  if (lines.length === 0) return []
  const checked = checkHistory(lines, { format: 'skein', model, ...more })
  if (!checked.ok) return [`${check}: ${checked.error.message}`]
  const { verdict, explanation } = checked.value
  return verdict === 'yes' ? [] : [`${check}: ${verdict}: ${explanation.join('\n  ')}`]
}
