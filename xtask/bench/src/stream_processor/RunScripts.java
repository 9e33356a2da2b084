import java.util.Scanner;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;

/** Runs each line of its input as a Flink SQL script, then prints a line. Arguments are KEY=VALUE. */
public class RunScripts {
    public static void main(String[] settings) {
        var configuration = new Configuration();
        for (var setting : settings) {
            var parts = setting.split("=", 2);
            configuration.setString(parts[0], parts[1]);
        }
        try (var scripts = new Scanner(System.in)) {
            while (scripts.hasNextLine()) {
                var tables = TableEnvironment.create(configuration);
                for (var statement : scripts.nextLine().split(";")) {
                    tables.executeSql(statement).await();
                }
                System.out.println("finished");
            }
        } catch (Exception error) {
            error.printStackTrace();
            // Flink's threads would keep the process alive.
            System.exit(1);
        }
    }
}
