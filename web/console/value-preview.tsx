/** The start of a key's value, beside its name in the key browser. */
import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { strictText } from '../../src/platform/base/index.ts'
import { escapeText } from './escape.ts'
import type { Entry } from './key-listing.ts'
import { useKeyspace } from './keyspace.ts'

/** A read returns the whole value, so larger ones are left alone. */
const MAX_BYTES = 16_384
const MAX_CHARACTERS = 200

/** Reads a value once its row is on screen, and again only after a write. Binary values have no preview. */
export function ValuePreview({ entry: { name, sizeBytes, modRevision } }: { readonly entry: Entry }): JSX.Element {
  const keyspace = useKeyspace()
  const element = useRef<HTMLSpanElement>(null)
  const [preview, setPreview] = useState('')
  const isSmall = sizeBytes !== undefined && sizeBytes <= MAX_BYTES
  useEffect(() => {
    if (!isSmall || element.current === null) return undefined
    const stop = new AbortController()
    const read = async (): Promise<void> => {
      // The listing reports an outage, and the key's own panel any other error.
      const found = await keyspace()
        .read(name, undefined, { serializable: false, signal: stop.signal })
        .catch(() => undefined)
      const text = found?.kv === undefined ? '' : (strictText(found.kv.value) ?? '')
      if (!stop.signal.aborted) setPreview(escapeText(Array.from(text).slice(0, MAX_CHARACTERS).join('')))
    }
    const observer = new IntersectionObserver((changes) => {
      if (!changes.some(({ isIntersecting }) => isIntersecting)) return
      observer.disconnect()
      void read()
    })
    observer.observe(element.current)
    return () => {
      observer.disconnect()
      stop.abort()
    }
  }, [modRevision, isSmall])
  // Hidden from screen readers, which would read it out as part of the link's name.
  return (
    <span ref={element} class="preview" aria-hidden="true">
      {isSmall && preview}
    </span>
  )
}
