/** The key browser of a strong space: the listing on the left, the selected key on the right. */
import type { JSX } from 'preact'
import { Folder } from './folder.tsx'
import { usePage } from './page.tsx'
import { Value } from './value.tsx'

export function Data(): JSX.Element {
  const { item } = usePage().route
  return (
    <div class={item === undefined ? 'split' : 'split chosen'}>
      <Folder />
      {item !== undefined && <Value key={item.join()} name={item} />}
    </div>
  )
}
