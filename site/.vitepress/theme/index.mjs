// The default theme, and diagrams. Mermaid is large, so only a page with a diagram loads it.
import { useData } from 'vitepress'
import DefaultTheme from 'vitepress/theme'
import { h, onMounted, ref, useId, watch } from 'vue'

const MermaidDiagram = {
  props: ['source'],
  setup(props) {
    const [{ isDark }, id, svg] = [useData(), useId(), ref('')]
    const draw = async () => {
      const { default: mermaid } = await import('mermaid')
      mermaid.initialize({ startOnLoad: false, theme: isDark.value ? 'dark' : 'neutral' })
      svg.value = (await mermaid.render(`diagram-${id}-${isDark.value}`, decodeURIComponent(props.source))).svg
    }
    onMounted(() => watch(isDark, draw, { immediate: true }))
    return () => h('figure', { class: 'diagram', innerHTML: svg.value })
  },
}

export default { extends: DefaultTheme, enhanceApp: ({ app }) => void app.component('MermaidDiagram', MermaidDiagram) }
