import java.io.File;
import java.lang.reflect.Array;
import java.lang.reflect.Modifier;
import java.time.*;
import java.time.format.DateTimeFormatter;
import java.util.*;
import java.util.jar.JarFile;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.table.test.program.*;
import org.apache.flink.types.Row;

/** Writes the streaming SQL test programs of a Flink jar as JSON. Arguments: the jar, the file. */
public class Extract {
    public static void main(String[] args) throws Exception {
        var programs = new TreeMap<String, Object>();
        for (var entry : Collections.list(new JarFile(args[0]).entries())) {
            String name = entry.getName();
            if (!name.endsWith("TestPrograms.class") || name.contains("/batch/")) continue;
            Class<?> type = Class.forName(name.replace(".class", "").replace('/', '.'));
            for (var field : type.getDeclaredFields()) {
                field.setAccessible(true);
                if (Modifier.isStatic(field.getModifiers())
                        && field.get(null) instanceof TableTestProgram program) {
                    var group = type.getSimpleName().replace("TestPrograms", "");
                    describe(program).ifPresent(json -> programs.put(group + "." + field.getName(), json));
                }
            }
        }
        new ObjectMapper().writeValue(new File(args[1]), programs);
    }

    /** Empty for a program that is not plain SQL: it uses the Table API, Java functions or models. */
    static Optional<Object> describe(TableTestProgram program) {
        var statements = new ArrayList<String>();
        var sources = new ArrayList<Object>();
        var sinks = new ArrayList<Object>();
        var config = new TreeMap<String, String>();
        var steps = new ArrayList<>(program.setupSteps);
        steps.addAll(program.runSteps);
        for (TestStep step : steps) {
            if (step instanceof SqlTestStep sql) {
                statements.add(sql.sql);
            } else if (step instanceof StatementSetTestStep set) {
                statements.addAll(set.statements);
            } else if (step instanceof ConfigOptionTestStep<?> option) {
                config.put(option.option.key(), String.valueOf(option.value));
            } else if (step instanceof SourceTestStep source) {
                var table = table(source);
                table.put("before", changes(source.dataBeforeRestore));
                table.put("after", changes(source.dataAfterRestore));
                sources.add(table);
            } else if (step instanceof SinkTestStep sink) {
                var table = table(sink);
                table.put("expected", sink.shouldTestChangelogData()
                        ? sink.getExpectedAsStrings()
                        : sink.getExpectedMaterializedResultsAsStrings());
                sinks.add(table);
            } else {
                return Optional.empty();
            }
        }
        return Optional.of(Map.of("statements", statements, "sources", sources, "sinks", sinks, "config", config));
    }

    static Map<String, Object> table(TableTestStep step) {
        return new TreeMap<>(Map.of("name", step.name, "schema", step.schemaComponents, "options", step.options));
    }

    static Object changes(List<Row> rows) {
        return rows.stream().map(row -> List.of(row.getKind().shortString(), plain(row))).toList();
    }

    /** A value as in Flink's JSON format, except that a row is an array. */
    static Object plain(Object value) {
        if (value == null || value instanceof Number || value instanceof Boolean || value instanceof byte[]) {
            return value;
        }
        if (value instanceof Instant time) return plain(LocalDateTime.ofInstant(time, ZoneOffset.UTC)) + "Z";
        if (value instanceof LocalDateTime time) return time.toLocalDate() + " " + plain(time.toLocalTime());
        if (value instanceof LocalTime time) return time.format(DateTimeFormatter.ISO_LOCAL_TIME);
        if (value instanceof Map<?, ?> map) {
            var entries = new LinkedHashMap<String, Object>();
            map.forEach((key, entry) -> entries.put(String.valueOf(key), plain(entry)));
            return entries;
        }
        var items = new ArrayList<Object>();
        if (value instanceof Row row) {
            for (int i = 0; i < row.getArity(); i++) items.add(plain(row.getField(i)));
        } else if (value.getClass().isArray()) {
            for (int i = 0; i < Array.getLength(value); i++) items.add(plain(Array.get(value, i)));
        } else {
            return value.toString();
        }
        return items;
    }
}
