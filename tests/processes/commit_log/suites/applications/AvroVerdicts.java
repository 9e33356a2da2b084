import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/** Reads lines of "writer TAB reader". Prints the verdict of Java's Avro, and the writer as Java's clients send it. */
public class AvroVerdicts {
  public static void main(String[] arguments) {
    var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8)).lines().forEach(line -> {
      String[] texts = line.split("\t");
      try {
        Schema writer = parse(texts[0]);
        out.println(verdict(writer, parse(texts[1])) + "\t" + writer);
      } catch (UnsupportedOperationException unchecked) {
        out.println("NO_VERDICT\t");
      }
    });
  }

  static Schema parse(String text) {
    try {
      return new Schema.Parser().parse(text);
    } catch (RuntimeException invalid) {
      // Java cannot check a default, valid or not, against a record that it is still parsing.
      if ("Schema fields not set yet".equals(invalid.getMessage())) throw new UnsupportedOperationException(invalid);
      return null;
    }
  }

  static String verdict(Schema writer, Schema reader) {
    if (writer == null) return "INVALID_WRITER";
    if (reader == null) return "INVALID_READER";
    try {
      return SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType().name();
    } catch (RuntimeException ambiguousAliases) {
      return "THROWS";
    }
  }
}
