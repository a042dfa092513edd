/** Sequential specifications for the linearizability checker. States are strings, so they compare by value. */

export interface Model<Call, Answer> {
  readonly initial: string
  /**
   * Applies a call to a model state. Undefined if the response is impossible in that state, or if an indeterminate call
   * would be a no-op.
   */
  readonly step: (state: string, call: Call, answer: Answer | undefined) => string | undefined
  /** Whether the call is read-only, whatever its response. */
  readonly isRead: (call: Call) => boolean
  /** Whether the call with this response leaves the state unchanged. */
  readonly isPure: (call: Call, answer: Answer) => boolean
  /** The equivalence class of an indeterminate call. `nameOf` merges states that no call distinguishes. */
  readonly classOf: (call: Call, nameOf: (state: string) => string) => string
  /** The only state in which the call can give this response; undefined if there are several. */
  readonly needs: (call: Call, answer: Answer) => string | undefined
  /** The only state that the call can produce if it changes anything; undefined if there are several. */
  readonly makes: (call: Call) => string | undefined
  /**
   * The only state in which the call behaves differently than in all others; undefined if there is none. Unused if
   * `makes` is undefined for any write.
   */
  readonly distinguishes: (call: Call, answer: Answer | undefined) => string | undefined
}

/** The state of an empty register, as EDN prints it. */
export const ABSENT = 'nil'

/** An operation on a register. Values are EDN text, and `ABSENT` is the empty register. */
export type RegisterCall =
  | { readonly type: 'read' }
  | { readonly type: 'write'; readonly value: string }
  | { readonly type: 'cas'; readonly expected: string; readonly value: string }
  | { readonly type: 'delete' }

export type RegisterAnswer =
  | { readonly type: 'read'; readonly value: string }
  | { readonly type: 'write' }
  | { readonly type: 'cas'; readonly swapped: boolean }
  /** `deleted` is undefined if the response does not say whether a value existed. */
  | { readonly type: 'delete'; readonly deleted: boolean | undefined }

/** One register with read, write, compare-and-set and delete. */
export function register(initial: string): Model<RegisterCall, RegisterAnswer> {
  return {
    initial,
    step(state, call, answer) {
      switch (call.type) {
        case 'read':
          return answer?.type === 'read' && answer.value === state ? state : undefined
        case 'write':
          return answer === undefined && call.value === state ? undefined : call.value
        case 'cas': {
          const swaps = call.expected === state
          if (answer === undefined) return swaps && call.value !== state ? call.value : undefined
          if (answer.type !== 'cas' || answer.swapped !== swaps) return undefined
          return swaps ? call.value : state
        }
        case 'delete': {
          const deletes = state !== ABSENT
          if (answer === undefined) return deletes ? ABSENT : undefined
          return answer.type === 'delete' && (answer.deleted ?? deletes) === deletes ? ABSENT : undefined
        }
        default:
          return call satisfies never
      }
    },
    isRead: (call) => call.type === 'read',
    isPure: (call, answer) =>
      call.type === 'read' ||
      (answer.type === 'cas' && !answer.swapped) ||
      (answer.type === 'delete' && answer.deleted === false),
    classOf(call, nameOf) {
      if (call.type === 'write') return `w ${nameOf(call.value)}`
      return call.type === 'cas' ? `c ${call.expected} ${nameOf(call.value)}` : call.type
    },
    needs(call, answer) {
      if (answer.type === 'read') return answer.value
      if (answer.type === 'cas') return call.type === 'cas' && answer.swapped ? call.expected : undefined
      return answer.type === 'delete' && answer.deleted === false ? ABSENT : undefined
    },
    makes: (call) => (call.type === 'delete' ? ABSENT : call.type === 'read' ? undefined : call.value),
    distinguishes(call, answer) {
      if (call.type === 'cas') return call.expected
      return call.type === 'delete' ? ABSENT : answer?.type === 'read' ? answer.value : undefined
    },
  }
}

export type TextCall =
  | { readonly type: 'get' }
  | { readonly type: 'put'; readonly value: string }
  | { readonly type: 'append'; readonly value: string }

export type TextAnswer = { readonly value?: string }

/** A string key, initially empty, with get, put and append. */
export const textValue: Model<TextCall, TextAnswer> = {
  initial: '',
  step(state, call, answer) {
    switch (call.type) {
      case 'get':
        return answer?.value === state ? state : undefined
      case 'put':
        return answer === undefined && call.value === state ? undefined : call.value
      case 'append':
        return answer === undefined && call.value === '' ? undefined : state + call.value
      default:
        return call satisfies never
    }
  },
  isRead: (call) => call.type === 'get',
  isPure: (call) => call.type === 'get',
  classOf: (call, nameOf) => (call.type === 'put' ? `p ${nameOf(call.value)}` : JSON.stringify(call)),
  needs: (_, answer) => answer.value,
  makes: (call) => (call.type === 'put' ? call.value : undefined),
  distinguishes: (_, answer) => answer?.value,
}
