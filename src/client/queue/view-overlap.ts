/** Refuses an application's view in a queue's prefix, where workers would run its records and delete them. */
import { refuseMistake, text } from '../../platform/base/index.ts'
import { toBytes, type Bytes } from '../base/bytes.ts'
import { QUEUE_VIEW } from '../watches/view-scope.ts'

type OverlapCheck = {
  /** Returns the view's whole prefix, which is the `outer` of those nested in it. Undefined for a queue's own view. */
  useView(options: { readonly prefix?: Bytes | undefined }, outer: string | undefined): string | undefined
  useQueue(name: Bytes): void
}

/** An application may create a view or a queue for each tenant. */
const MAX_TRACKED = 1_000

const textOf = (name: Bytes): string => (typeof name === 'string' ? name : text(toBytes('the name', name)))

/** Either may be created first. The second is refused. */
export function createOverlapCheck(): OverlapCheck {
  const names = new Map<string, 'view' | 'queue'>()
  const use = (name: string, user: 'view' | 'queue'): void => {
    const before = names.get(name)
    if (before === undefined && names.size < MAX_TRACKED) names.set(name, user)
    if (before === undefined || before === user) return
    const danger = `workers run and delete every key under ${name}/jobs/, and other keys there are the queue's too`
    const message = `a view lies in the prefix of the queue ${name}: ${danger}; rename one of them, and restart the process`
    refuseMistake('prefix-overlap', message)
  }
  return {
    useView(options, outer) {
      if (outer === undefined || QUEUE_VIEW in options) return undefined
      const prefix = outer + textOf(options.prefix ?? '')
      for (let end = prefix.indexOf('/'); end >= 0; end = prefix.indexOf('/', end + 1))
        use(prefix.slice(0, end), 'view')
      if (prefix !== '' && !prefix.endsWith('/')) use(prefix, 'view')
      return prefix
    },
    useQueue: (name) => use(textOf(name), 'queue'),
  }
}
